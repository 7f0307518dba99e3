import FoundationEssentials
import Glibc
import Ports
import Posix
import TLS
import Testing
import Waiting

extension ClusterTests {
    /// Tests a node after a renewal has left an unusable certificate file.
    @Suite struct BadCertificateTests {
        /// A node that serves two HTTPS sites, each with its own certificate.
        private final class TwoSiteFixture {
            let cluster: TestCluster
            let port: UInt16

            init() throws {
                cluster = try TestCluster(nodes: 1, backends: 1)
                port = freePort()
                for shop in ["good", "bad"] { try certify(shop) }
                try apply()
                #expect(eventually { serial("good") } != nil, "\(cluster.logs())")
            }

            deinit { cluster.killStrays() }

            private func file(_ shop: String) -> String { "\(cluster.directory)/\(shop).crt" }

            func certify(_ shop: String) throws {
                let authority = try CertificateAuthority.make(name: "authority", days: 60).authority
                let (certificate, key) = try authority.issue(
                    for: CertificateNodeName(cluster: "shops", node: 1), hosts: ["\(shop).test"], days: 60)
                try replaceFile("\(cluster.directory)/\(shop).key", with: key.text)
                try replaceFile(file(shop), with: certificate.text)
            }

            func spoil(_ shop: String) throws { try replaceFile(file(shop), with: []) }

            /// Applies a configuration with the certificates of both sites and `extraCertificates`.
            @discardableResult
            func apply(comment: String = "", more: String = "") throws -> (status: Int32, output: String) {
                let pairs = ["bad", "good"].map {
                    "{ certificate: \"\(file($0))\", key: \"\(cluster.directory)/\($0).key\" }"
                }
                let secure =
                    "{ name: \"secure\", port: \(port), tls: { certificates: [\(pairs.joined(separator: ",")) \(more)] } }"
                let text = cluster.gatewayFile(comment: comment).replacing(
                    "listeners: [", with: "listeners: [\(secure), ")
                let path = "\(cluster.directory)/shops.json5"
                try text.write(toFile: path, atomically: false, encoding: .utf8)
                return try cluster.runUntilTaken(["config", "apply", path])
            }

            /// Returns the serial number of the certificate that the site's clients get, or nil if they get none for
            /// its name.
            func serial(_ shop: String) -> String? {
                let seen = try? cluster.run(
                    [
                        "-c",
                        "timeout 10 openssl s_client -connect 127.0.0.1:\(port) -servername \(shop).test </dev/null "
                            + "2>/dev/null | openssl x509 -noout -serial -ext subjectAltName 2>&1",
                    ], program: "/bin/sh")
                guard let seen, seen.status == 0, seen.output.contains("DNS:\(shop).test") else { return nil }
                return seen.output
            }

            func logs(_ text: String) -> Bool {
                eventually { cluster.log(of: 1).contains(text) ? true : nil } == true
            }

            var problem: String? { cluster.status(of: 1)?.nodes.first?.problems.first }
        }

        @Test func othersAreRenewedAndServedAfterARestart() throws {
            let shops = try TwoSiteFixture()
            let (good, bad) = (try #require(shops.serial("good")), try #require(shops.serial("bad")))
            try shops.spoil("bad")
            try shops.certify("good")
            let isRenewed = eventually { () -> Bool? in
                guard let serial = shops.serial("good") else { return nil }
                return serial != good ? true : nil
            }
            #expect(isRenewed == true, "\(shops.cluster.logs())")
            #expect(shops.serial("bad") == bad)
            let said = eventually { shops.problem }
            #expect(said?.contains("cannot use ") == true && said?.contains("/bad.crt: ") == true, "\(said ?? "")")
            #expect(shops.logs("the previous one stays in use"))
            // An unrelated change is accepted, but a change that adds another unusable certificate is refused.
            let (status, output) = try shops.apply(comment: "another")
            #expect(status == 0, "\(output)")
            let refused = try shops.apply(more: ", { certificate: \"/nowhere.crt\", key: \"/nowhere.key\" }")
            #expect(refused.status == 1 && refused.output.contains("/nowhere.crt"), "\(refused.output)")
            #expect(!refused.output.contains("bad.crt"), "\(refused.output)")

            shops.cluster.kill(1, signal: SIGTERM)
            try shops.cluster.start(1)
            #expect(eventually { shops.serial("good") } != nil, "\(shops.cluster.logs())")
            #expect(shops.serial("bad") == nil)
            #expect(shops.logs("clients that ask for its names get another certificate"))
            // The running process never loaded the bad certificate, so an upgrade cannot lose it.
            let upgrade = try shops.cluster.runUntilTaken(["upgrade"])
            #expect(upgrade.status == 0, "\(upgrade.output)")
            #expect(shops.serial("good") != nil)
            try shops.certify("bad")
            #expect(eventually { shops.serial("bad") } != nil, "\(shops.cluster.logs())")
        }

        @Test func upgradeThatWouldLoseACertificateChangesNothing() throws {
            let shops = try TwoSiteFixture()
            let bad = try #require(shops.serial("bad"))
            try shops.spoil("bad")
            #expect(eventually { shops.problem } != nil)
            let refused = try shops.cluster.runUntilTaken(["upgrade"])
            #expect(refused.status == 1 && refused.output.contains("/bad.crt: "), "\(refused.output)")
            #expect(refused.output.contains("fix it first"), "\(refused.output)")
            #expect(shops.serial("bad") == bad && shops.cluster.nodes[0].process?.poll() == nil)
            try shops.certify("bad")
            #expect(eventually { shops.problem == nil ? true : nil } == true)
            let done = try shops.cluster.runUntilTaken(["upgrade"])
            #expect(done.status == 0, "\(done.output)")
            #expect(shops.serial("bad") != nil && shops.serial("good") != nil)
        }
    }
}
