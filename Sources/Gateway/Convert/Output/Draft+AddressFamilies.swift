extension Draft {
    /// Only a node file can do this, because a listener's `addresses` cannot hold a wildcard.
    func restrictToIPv4(listener name: String, port: String) {
        let firstPort = port.prefix(while: \.isNumber)
        setup.nodeSettings["listen", name] = .text("0.0.0.0:\(firstPort)")
    }

    var addressFamilyReminders: [String] {
        guard setup.nodeSettings["listen"] != nil else { return [] }
        return [
            "`listen` in the node files keeps these ports closed on IPv6, as they were. Without it, they are open on "
                + "all IPv6 addresses, which your firewall and access rules may not cover."
        ]
    }
}
