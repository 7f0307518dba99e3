import Convert
import Testing

struct RenewalTests {
    private func convert(names: String, directory: String = "/etc/letsencrypt/live/shop") throws -> Converted {
        try Converted.nginx(
            """
            listen 443 ssl; server_name \(names); return 204;
            ssl_certificate \(directory)/fullchain.pem; ssl_certificate_key \(directory)/privkey.pem;
            """)
    }

    @Test func acmeTakesOverFromCertbot() throws {
        let converted = try convert(names: "www.shop.org shop.org")
        #expect(converted.compact.contains(#"certificates: ["shop"], acme: { names: ["shop.org", "www.shop.org"] }"#))
        #expect(converted.problems.isEmpty && !converted.everything.contains("is not renewed"))
    }

    @Test func otherRenewedCertificatesAreReported() throws {
        for converted in [
            try convert(names: "*.shop.org"), try convert(names: "_"), try convert(names: "192.0.2.1"),
            try convert(names: "shop.org", directory: "/root/.acme.sh/shop"),
            try Converted.haproxy(" bind :443 ssl crt /etc/letsencrypt/live/shop/both.pem"),
        ] {
            #expect(!converted.compact.contains("acme:") && converted.everything.contains("is not renewed"))
        }
    }

    @Test func namesThatACMEOmitsAreListed() throws {
        #expect(try convert(names: "shop.org 192.0.2.1").everything.contains("leaves out 192.0.2.1"))
    }
}
