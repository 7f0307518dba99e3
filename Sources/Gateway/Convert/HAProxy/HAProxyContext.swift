import Posix

/// The draft and the sections that others refer to by name.
struct HAProxyContext {
    let draft: Draft
    /// Its children are all sections.
    let file: Directive

    func section(_ kind: String, named name: String) -> Directive? { file.all(kind, withValue: name).first }

    /// Returns the path of a file that a line names. A copy beside the configuration will do.
    func locate(_ name: String, at line: Directive) -> String {
        let withDirectory = name.split(separator: "/").suffix(2).joined(separator: "/")
        let paths = [name, withDirectory, name.baseName].map { resolve($0, relativeTo: line.line.file) }
        return paths.first { draft.reader.access.read($0) != nil } ?? name
    }

    /// Returns the consumer group for those users of a list who are in any of the groups, or for all if there are none.
    /// Their passwords stay in the original file, from which a command imports them.
    func group(_ groups: [String], in name: String) throws(Unsupported) -> String {
        guard let list = section("userlist", named: name)?.used() else {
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
