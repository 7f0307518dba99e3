import FoundationEssentials
import Glibc
import Nodes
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
            private let redirects: Bool

            /// - Parameter redirects: Whether the plain listener redirects the hosts that have a certificate.
            init(redirects: Bool = false) throws {
                self.redirects = redirects
                cluster = try TestCluster(nodes: 1, backends: 1)
                port = freePort()
                for site in ["good", "bad"] { try issueCertificate(site) }
                try apply()
                #expect(eventually { serial("good") } != nil, "\(cluster.logs())")
            }

            private func certificatePath(_ site: String) -> String { "\(cluster.directory)/\(site).crt" }

            func issueCertificate(_ site: String) throws {
                let authority = try CertificateAuthority.generate(name: "authority", days: 60).authority
                let (certificate, key) = try authority.issue(
                    for: CertificateNodeName(cluster: "shops", node: 1), hosts: ["\(site).test"], days: 60)
                try replaceFile("\(cluster.directory)/\(site).key", with: key.pem)
                try replaceFile(certificatePath(site), with: certificate.pem)
            }

            func corruptCertificate(_ site: String) throws { try replaceFile(certificatePath(site), with: []) }

            /// Applies a configuration with the certificates of both sites and `extraCertificates`.
            @discardableResult
            func apply(comment: String = "", extraCertificates: String = "") throws -> (status: Int32, output: String) {
                let pairs = ["bad", "good"].map {
                    "{ certificate: \"\(certificatePath($0))\", key: \"\(cluster.directory)/\($0).key\" }"
                }
                let secure =
                    "{ name: \"secure\", port: \(port), tls: { certificates: [\(pairs.joined(separator: ",")) \(extraCertificates)] } }"
                let text = cluster.gatewayFile(comment: comment).replacing(
                    "listeners: [", with: "listeners: [\(secure), "
                ).replacing(
                    "name: \"web\",", with: "name: \"web\", \(redirects ? "redirectCertifiedTo: 'secure'," : "")")
                let path = "\(cluster.directory)/shops.json5"
                try text.write(toFile: path, atomically: false, encoding: .utf8)
                return try cluster.runWithRetries(["config", "apply", "--yes", path])
            }

            /// Returns the serial number of the certificate that the site's clients get, or nil if they get none for
            /// its name.
            func serial(_ site: String) -> String? {
                let result = try? cluster.run(
                    [
                        "-c",
                        "timeout 10 openssl s_client -connect 127.0.0.1:\(port) -servername \(site).test </dev/null "
                            + "2>/dev/null | openssl x509 -noout -serial -ext subjectAltName 2>&1",
                    ], program: "/bin/sh")
                guard let result, result.status == 0, result.output.contains("DNS:\(site).test") else { return nil }
                return result.output
            }

            /// Returns the status that a request for `host` gets over plain HTTP.
            func plainStatus(_ host: String) -> Int? {
                do {
                    var client: BlockingClient = try BlockingClient(cluster.nodes[0].proxy)
                    return try client.request("GET", "/", fields: ["Host": host]).status
                } catch {
                    return nil
                }
            }

            func restart(without files: String...) throws {
                cluster.kill(1, signal: SIGTERM)
                for name in files { try #require(unlink("\(cluster.directory)/\(name)") == 0) }
                try cluster.start(1)
                try #require(eventually { plainStatus("127.0.0.1") == 200 ? true : nil } == true, "\(cluster.logs())")
            }

            func waitForLog(_ text: String) -> Bool {
                eventually { cluster.log(of: 1).contains(text) ? true : nil } == true
            }

            var problem: String? { cluster.status(of: 1)?.nodes.first?.problems.first }
        }

        @Test func otherCertificatesStillReloadAndSurviveRestart() throws {
            let sites = try TwoSiteFixture()
            let (good, bad) = (try #require(sites.serial("good")), try #require(sites.serial("bad")))
            try sites.corruptCertificate("bad")
            try sites.issueCertificate("good")
            let isRenewed = eventually { () -> Bool? in
                guard let serial = sites.serial("good") else { return nil }
                return serial != good ? true : nil
            }
            #expect(isRenewed == true, "\(sites.cluster.logs())")
            #expect(sites.serial("bad") == bad)
            let problem = eventually { sites.problem }
            #expect(
                problem?.contains("cannot use ") == true && problem?.contains("/bad.crt: ") == true, "\(problem ?? "")")
            #expect(sites.waitForLog("the previous one stays in use"))
            // An unrelated change is accepted, but a change that adds another unusable certificate is refused.
            let (status, output) = try sites.apply(comment: "another")
            #expect(status == 0, "\(output)")
            let refused = try sites.apply(
                extraCertificates: ", { certificate: \"/nowhere.crt\", key: \"/nowhere.key\" }")
            #expect(refused.status == 1 && refused.output.contains("/nowhere.crt"), "\(refused.output)")
            #expect(!refused.output.contains("bad.crt"), "\(refused.output)")

            sites.cluster.kill(1, signal: SIGTERM)
            try sites.cluster.start(1)
            #expect(eventually { sites.serial("good") } != nil, "\(sites.cluster.logs())")
            #expect(sites.serial("bad") == nil)
            #expect(sites.waitForLog("clients that ask for its names get another certificate"))
            // The running process never loaded the bad certificate, so an upgrade cannot lose it.
            let upgrade = try sites.cluster.runWithRetries(["upgrade"])
            #expect(upgrade.status == 0, "\(upgrade.output)")
            #expect(sites.serial("good") != nil)
            try sites.issueCertificate("bad")
            #expect(eventually { sites.serial("bad") } != nil, "\(sites.cluster.logs())")
        }

        @Test func hostsOfALostCertificateAreStillRedirected() throws {
            let sites: TwoSiteFixture = try TwoSiteFixture(redirects: true)
            func statuses() -> [Int?] { ["good.test", "bad.test", "plain.test"].map(sites.plainStatus) }
            try sites.restart(without: "bad.key")
            #expect(statuses() == [308, 308, 200])
            let explained: String = try sites.cluster.run(["explain", "http://bad.test/"]).output
            #expect(explained.contains("cannot load a certificate"), "\(explained)")
            try sites.restart(without: "good.key")
            #expect(statuses() == [308, 308, 200], "the listener is closed")
            try sites.restart(without: "bad.crt")
            #expect(statuses() == [308, 308, 308], "the certificate could be for any name")
            for site in ["good", "bad"] { try sites.issueCertificate(site) }
            #expect(eventually { statuses() == [308, 308, 200] ? true : nil } == true)
        }

        @Test func refusesUpgradeThatWouldLoseCertificate() throws {
            let sites = try TwoSiteFixture()
            let bad = try #require(sites.serial("bad"))
            try sites.corruptCertificate("bad")
            #expect(eventually { sites.problem } != nil)
            let refused = try sites.cluster.runWithRetries(["upgrade"])
            #expect(refused.status == 1 && refused.output.contains("/bad.crt: "), "\(refused.output)")
            #expect(refused.output.contains("fix it first"), "\(refused.output)")
            #expect(sites.serial("bad") == bad && sites.cluster.nodes[0].process?.poll() == nil)
            try sites.issueCertificate("bad")
            #expect(eventually { sites.problem == nil ? true : nil } == true)
            let done = try sites.cluster.runWithRetries(["upgrade"])
            #expect(done.status == 0, "\(done.output)")
            #expect(sites.serial("bad") != nil && sites.serial("good") != nil)
        }
    }
}
