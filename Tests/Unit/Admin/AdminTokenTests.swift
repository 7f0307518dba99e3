import Admin
import CLinux
import Glibc
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct AdminTokenTests {
    private static let text = "0123456789abcdef0123456789ABCDEF"

    private static func file(_ content: String, mode: mode_t) throws -> String {
        let path = "/tmp/gwnode-token-\(getpid())-\(UInt64.random(in: 0 ... .max))"
        try replaceFile(path, with: Array(content.utf8))
        #expect(chmod(path, mode) == 0)
        return path
    }

    @Test(arguments: ["\(text)", "\(text)\n", "  \(text) \r\n\n"])
    func ignoresWhitespaceAroundToken(content: String) throws {
        let path = try Self.file(content, mode: 0o600)
        defer { unlink(path) }
        #expect(try AdminToken(file: path).text == Self.text)
    }

    @Test(arguments: [0o640, 0o604, 0o666, 0o610])
    func rejectsFileAccessibleToOthers(mode: mode_t) throws {
        let path = try Self.file(Self.text, mode: mode)
        defer { unlink(path) }
        #expect(throws: AdminTokenError.readableByOthers(path, mode)) { try AdminToken(file: path) }
    }

    @Test(.enabled(if: geteuid() == 0, "needs root")) func rootOwnedFileMayBeGroupReadable() throws {
        let path = try Self.file(Self.text, mode: 0o640)
        defer { unlink(path) }
        #expect(chown(path, 0, 61000) == 0)
        #expect(try AdminToken(file: path).text == Self.text)
        #expect(chmod(path, 0o660) == 0)
        #expect(throws: AdminTokenError.readableByOthers(path, 0o660)) { try AdminToken(file: path) }
        #expect(chown(path, 61000, 61000) == 0 && chmod(path, 0o640) == 0)
        #expect(throws: AdminTokenError.readableByOthers(path, 0o640)) { try AdminToken(file: path) }
    }

    @Test(arguments: [
        "", "short", "0123456789abcdef 0123456789abcdef", "0123456789abcdéf", String(repeating: "x", count: 513),
    ])
    func rejectsInvalidToken(content: String) throws {
        let path = try Self.file(content, mode: 0o600)
        defer { unlink(path) }
        #expect(throws: AdminTokenError.unusable(path)) { try AdminToken(file: path) }
    }

    @Test(arguments: [
        ("Bearer \(text)", true), ("bearer \(text)", true), ("BEARER \(text)", true), ("Bearer  \(text)", false),
        ("Basic \(text)", false), (text, false), ("Bearer ", false), ("Bearer", false), ("Bearer \(text)x", false),
        ("Bearer \(text.dropLast())", false), ("Bearer \(text.lowercased())", false), ("", false),
    ])
    func acceptsOnlyExactBearerToken(field: String, isAccepted: Bool) throws {
        #expect(try #require(AdminToken(Self.text)).isPresented(by: field) == isAccepted)
        #expect(!(try #require(AdminToken(Self.text)).isPresented(by: nil)))
    }

    @Test(arguments: AdminOperation.allCases)
    func allButPublicOperationsRequireToken(operation: AdminOperation) throws {
        func find(_ authorization: String?) throws -> AdminAccessControl.Admission {
            let path = operation.endpoint.template.split(separator: "/").map { $0.hasPrefix("{") ? "1" : String($0) }
            let request = AdminRequest(
                method: operation.endpoint.method, path: path,
                fields: .init(host: "127.0.0.1", authorization: authorization), author: "127.0.0.1")
            let access = AdminAccessControl(
                fullAccess: .holders(of: try #require(AdminToken(Self.text))), allowedHosts: [],
                services: FakeNode())
            return try access.admit(request, at: .now())
        }
        for authorization in [nil, "Bearer \(Self.text)x"] {
            do {
                _ = try find(authorization)
                #expect([.getDashboard, .getLiveness, .getReadiness].contains(operation))
            } catch {
                let response = try #require(error as? ParsedAdminOperation.Rejection).response
                #expect(response.status == 401 && response.challenge == "Bearer realm=\"gwnode\"")
            }
        }
        do { _ = try find("Bearer \(Self.text)") } catch {
            #expect(try #require(error as? ParsedAdminOperation.Rejection).response.status != 401)
        }
    }
}
