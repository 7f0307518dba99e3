import Posix

/// The draft and the userlists, which the rules of all sections share.
struct HAProxyContext {
    let draft: Draft
    let userlists: [Directive]

    /// Returns the consumer group for those users of a list who are in any of the groups, or for all if there are none.
    /// Their passwords stay in the original file, from which a command imports them.
    func group(_ groups: [String], in name: String) throws(Unsupported) -> String {
        guard let list = userlists.first(where: { $0.value == name })?.used() else {
            throw Unsupported("its userlist is missing; name that file too")
        }
        func names(after keyword: String, in line: Directive) -> [String] {
            line.used().argument(after: keyword)?.split(separator: ",").map(String.init) ?? []
        }
        let members = list.all("group").filter { groups.contains($0.value) }.flatMap { names(after: "users", in: $0) }
        let group = draft.setup.name(for: "userlist \(name) \(groups)", like: ([name] + groups).joined(separator: "-"))
        for user in list.all("user") {
            let isMember =
                members.contains(user.value) || names(after: "groups", in: user).contains(where: groups.contains)
            guard isMember || groups.isEmpty else { continue }
            let keyword = user.arguments.dropFirst().firstIndex { $0.isOne(of: "password insecure-password") } ?? 0
            let (login, password) = (user.used().value, user.arguments.dropFirst(keyword + 1).first ?? " ")
            let isHashed = user.arguments.dropFirst(keyword).first == "password"
            draft.setup.addUser(login, password: password, from: user)
            guard keyword > 0, login == Names.valid(login),
                !password.contains(where: (isHashed ? " " : " \"'#\\$").contains)
            else {
                user.report("no command can import this user as it is; use `gwnode consumers add` and `password`")
                continue
            }
            let program = #"NR==\#(user.line.number) {gsub(/["\047\r]/, ""); print $\#(keyword + 3)}"#
            let read =
                "awk '\(program)' \(shellQuoted(user.line.file))\(isHashed ? "" : " | openssl passwd -6 -stdin")"
            draft.setup.add("\(read) | sed s/^/\(login):/ | gwnode consumers import - --group \(group)")
        }
        return group
    }
}
