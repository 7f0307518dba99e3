import Glibc
import Posix

/// Reruns tests of this executable in new Linux namespaces, where they can change addresses, interfaces and mounts
/// without being root.
package enum Namespace {
    package enum Privilege: String {
        /// The tests run as root in new user, network, mount and PID namespaces.
        case root
        case none
    }

    private struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private static let environmentVariable = "GWNODE_TEST_NAMESPACE"
    private static let rootOptions = [
        "--user", "--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
    ]
    private static let unprivilegedOptions = ["--user", "--net"]

    /// Whether this process was started in a namespace with this privilege.
    package static func isInside(_ privilege: Privilege) -> Bool {
        getenv(environmentVariable).map { String(cString: $0) } == privilege.rawValue
    }

    /// The reason why namespaces cannot be used here, or nil if they can.
    package static let unavailableReason: String? = {
        if getenv(environmentVariable) != nil { return "this process runs in a namespace already" }
        for (name, package) in [
            ("unshare", "util-linux"), ("nsenter", "util-linux"), ("ip", "iproute2"), ("nft", "nftables"),
        ]
        where Program.find(name) == nil {
            return "\(name) is not installed (package \(package))"
        }
        let attempt = try? Program.run("unshare", rootOptions + ["true"])
        return attempt?.succeeded == true ? nil : "this machine does not permit user and network namespaces"
    }()

    /// Runs the tests whose identifiers match `filter` in new namespaces, and prints their skips. Throws if one
    /// fails or none runs.
    package static func run(filter: String, _ privilege: Privilege) throws {
        guard let executable = executablePath() else { throw SystemError("find the executable of the tests") }
        let options =
            switch privilege {
            case .root: rootOptions
            case .none: unprivilegedOptions
            }
        let outcome = try Program.run(
            "unshare", options + ["--", executable, "--testing-library", "swift-testing", "--filter", filter],
            environment: ["\(environmentVariable)=\(privilege.rawValue)"])
        var hasRunTest = false
        for line in outcome.output.split(separator: "\n") {
            if line.hasPrefix("SKIPPED ") {
                print(line)
            } else if let skip = line.wholeMatch(of: /\S+ Test (.+) skipped[:.] ?"?(.*?)"?/) {
                print("SKIPPED \(skip.1): \(skip.2)")
            } else if line.prefixMatch(of: /\S+ Test (?!run with ).+ passed after/) != nil {
                hasRunTest = true
            }
        }
        guard outcome.succeeded else { throw Failure(description: outcome.output) }
        guard hasRunTest else { throw Failure(description: "no test of \(filter) has run\n\(outcome.output)") }
    }

    /// Runs `body` with the calling thread in the network namespace at `path`.
    package static func inNetwork<Result>(at path: String, _ body: () throws -> Result) throws -> Result {
        func network(at path: String) throws(SystemError) -> FileDescriptor {
            let raw = open(path, O_RDONLY | O_CLOEXEC)
            guard raw >= 0 else { throw SystemError("open \(path)") }
            return FileDescriptor(owning: raw)
        }
        let original = try network(at: "/proc/thread-self/ns/net")
        let other = try network(at: path)
        guard setns(other.raw, 0) == 0 else { throw SystemError("enter \(path)") }
        defer { precondition(setns(original.raw, 0) == 0, "a thread can go back to its network") }
        return try body()
    }

    /// Swift's Glibc module does not export `setns`.
    private static let setns = unsafeBitCast(
        dlsym(dlopen(nil, RTLD_NOW), "setns"), to: (@convention(c) (Int32, Int32) -> Int32).self)
}
