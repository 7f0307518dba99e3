/// What the translation of every section needs.
struct HAProxyContext {
    let draft: Draft
    let reader: SourceReader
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
            let (login, password) = (Names.valid(user.used().value), user.argument(after: "insecure-password"))
            if login != user.value || password?.contains(where: " \"'#\\$".contains) == true {
                user.report("the command cannot import this name or password as it is; use `gwnode consumers password`")
            }
            let read =
                #"awk 'NR==\#(user.line.number) {gsub(/["\047\r]/, ""); print $4}' \#(Setup.quoted(user.line.file))"#
            let hash = password == nil ? "" : " | openssl passwd -6 -stdin"
            draft.setup.add("\(read)\(hash) | sed s/^/\(login):/ | gwnode consumers import - --group \(group)")
        }
        return group
    }
}
