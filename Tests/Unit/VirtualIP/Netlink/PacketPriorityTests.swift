import Glibc
import Namespaces
import Posix
import Testing
import Waiting

extension NetlinkAsRoot {
    @Test func aSYNOvertakesQueuedPacketsButDataDoesNot() throws {
        try VethPair.ip("link", "set", "lo", "up")
        let listener = try Socket.listen(on: SocketAddress(ip: try #require(IPAddress("127.0.0.1")), port: 0))
        let address = try #require(Socket.localAddress(of: listener.raw))
        let rules = """
            table ip priorities { chain output { type filter hook output priority 0; \
            tcp dport \(address.port) tcp flags syn meta priority 0:6 counter comment "urgent SYN"; \
            tcp dport \(address.port) tcp flags psh meta priority none counter comment "ordinary data"; }; }
            """
        try #require(try Program.run("nft", [rules]).succeeded)
        defer { _ = try? Program.run("nft", ["delete table ip priorities"]) }

        let client = try Socket.startConnecting(to: address)
        try #require(becomesTrue { send(client.raw, "x", 1, 0) == 1 })
        let counters = try Program.run("nft", ["list table ip priorities"]).output
        #expect(counters.contains("urgent SYN") && !counters.contains("packets 0 "), "\(counters)")
    }
}
