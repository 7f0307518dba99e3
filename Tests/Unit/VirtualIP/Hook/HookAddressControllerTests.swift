import FoundationEssentials
import Glibc
import Posix
import Raft
import Testing
import VirtualIP

private let one = IPAddress("203.0.113.10")!

/// A hook script and its controller. The script lives in a temporary directory, where it logs its calls.
private final class HookFixture {
    let directory: String
    /// This is nil only during `deinit`, where the controller must be destroyed before the script is deleted.
    private(set) var controller: HookVirtualIPController!
    private let lease = LeaderLease(term: Term(4), validUntil: .now() + .seconds(600), claimableFrom: .zero)
    private(set) var resignation: VirtualIPClaimStateMachine.Reason?
    /// The detail of the last failed claim that the controller has reported.
    private(set) var claimFailure: String?

    /// `body` is shell code that gets the verb in `$1` and the temporary directory in `$DIR`.
    init(_ body: String, timeout: Nanoseconds = .seconds(20)) throws {
        var template = Array("/tmp/gwnode-hook-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        let script = "#!/bin/sh\nDIR=\(directory)\necho \"$1 $2 $3\" >> $DIR/calls\n\(body)\n"
        let path = "\(directory)/hook"
        try writeScript(script, to: path)
        controller = try HookVirtualIPController(
            VirtualIPHookSettings(command: path, limits: .init(timeout: timeout, statusInterval: .milliseconds(100))),
            cluster: "web", node: NodeID(7), name: "gw7", onChange: {},
            onProblemsChanged: { [weak self] problems in
                if let problem = problems.first(where: { $0.kind == .refused }) { self?.claimFailure = problem.detail }
            })
        controller.configure(addresses: [one], ports: [80])
    }

    deinit {
        controller = nil
        _ = try? FileManager.default.removeItem(atPath: directory)
    }

    func contents(_ name: String) -> String {
        (try? String(contentsOfFile: "\(directory)/\(name)", encoding: .utf8)) ?? ""
    }

    /// Runs turns as the leader until `condition` is true. Returns false on timeout.
    func lead(until condition: () -> Bool) -> Bool { turn(lease, until: condition) }

    func follow(until condition: () -> Bool) -> Bool { turn(nil, until: condition) }

    private func turn(_ lease: LeaderLease?, until condition: () -> Bool) -> Bool {
        let deadline = Instant.now() + .seconds(60)
        while Instant.now() < deadline {
            let turn = controller.turn(now: .now(), lease: lease, share: .all, isShuttingDown: false)
            resignation = turn.resignation ?? resignation
            if condition() { return true }
            _ = poll(nil, 0, 2)
        }
        return false
    }
}

@Suite struct HookAddressControllerTests {
    @Test func claimsChecksAndReleases() throws {
        let hook = try HookFixture(
            """
            case $1 in
            claim) echo $GWNODE_CLUSTER $GWNODE_NODE_ID $GWNODE_NODE_NAME > $DIR/here ;;
            release) rm -f $DIR/here ;;
            status) [ -e $DIR/here ] || exit 1 ;;
            esac
            """)
        #expect(hook.lead { hook.controller.held == [one] })
        #expect(hook.lead { hook.contents("calls").contains("status \(one) 4\n") })
        #expect(hook.contents("calls").hasPrefix("release \(one) 0\nclaim \(one) 4\nstatus \(one) 4\n"))
        #expect(hook.contents("here") == "web 7 gw7\n")
        #expect(hook.follow { hook.controller.isClear })
        #expect(hook.controller.held.isEmpty && hook.resignation == nil)
        #expect(hook.contents("calls").hasSuffix("release \(one) 4\n"))
    }

    @Test func aClaimThatFailsIsReleasedAndTheLeaderResigns() throws {
        let hook = try HookFixture("[ $1 != claim ] || { echo no such address >&2; exit 3; }")
        #expect(hook.lead { hook.resignation == .claimFailed })
        #expect(hook.lead { hook.controller.isClear })
        #expect(hook.contents("calls") == "release \(one) 0\nclaim \(one) 4\nrelease \(one) 4\n")
    }

    @Test func aNodeThatCannotReleaseIsUnfitAndResigns() throws {
        let hook = try HookFixture("[ -e $DIR/repaired ] || exit 254")
        #expect(hook.follow { hook.controller.refused == [one] })
        #expect(hook.lead { hook.resignation == .claimFailed })
        try "".write(toFile: "\(hook.directory)/repaired", atomically: false, encoding: .utf8)
        #expect(hook.follow { hook.controller.refused.isEmpty })
    }

    @Test func statusExposesAnIneffectiveClaim() throws {
        let hook = try HookFixture("[ $1 != status ] || exit 1")
        #expect(hook.lead { hook.resignation == .removedExternally })
        #expect(hook.lead { hook.controller.isClear })
        #expect(hook.contents("calls").hasSuffix("status \(one) 4\nrelease \(one) 4\n"))
    }

    @Test func hungClaimIsKilledWithItsProcessGroup() throws {
        let hook = try HookFixture(
            "[ $1 != claim ] || { sleep 1000 & echo $! > $DIR/child; wait; }", timeout: .milliseconds(500))
        #expect(hook.lead { hook.resignation == .claimFailed })
        #expect(hook.lead { hook.controller.isClear })
        // The init process may take a moment to reap the child.
        let child = try #require(pid_t(hook.contents("child").firstLine))
        #expect(hook.follow { !isRunning(child) })
    }

    @Test func aFailedClaimIsReportedWithItsLastOutput() throws {
        let hook = try HookFixture("[ $1 != claim ] || { echo no such address >&2; exit 3; }")
        #expect(hook.lead { hook.claimFailure != nil })
        #expect(hook.claimFailure?.hasSuffix(": no such address") == true)
    }

    @Test func backgroundProcessesOfAHookAreKilled() throws {
        let hook = try HookFixture("[ $1 != claim ] || { sleep 1000 > /dev/null 2>&1 & echo $! > $DIR/child; }")
        #expect(hook.lead { hook.controller.held == [one] })
        let child = try #require(pid_t(hook.contents("child").firstLine))
        #expect(hook.lead { !isRunning(child) })
    }

    @Test func largeOutputDoesNotBlockTheHook() throws {
        let hook = try HookFixture("[ $1 != claim ] || head -c 3000000 /dev/zero")
        #expect(hook.lead { hook.controller.held == [one] })
    }

    @Test func deinitReleasesTheAddress() throws {
        var hook: HookFixture? = try HookFixture("[ $1 != release ] || touch ${DIR}-released")
        let marker = "\(hook!.directory)-released"
        #expect(hook!.lead { hook!.controller.held == [one] })
        unlink(marker)
        hook = nil
        #expect(access(marker, F_OK) == 0)
        unlink(marker)
    }

    @Test func missingCommandFailsAtStartup() {
        #expect(throws: VirtualIPError.self) {
            try HookVirtualIPController(
                VirtualIPHookSettings(
                    command: "/no/such/hook", limits: .init(timeout: .seconds(1), statusInterval: .seconds(1))),
                cluster: "web", node: NodeID(1), name: "gw1", onChange: {})
        }
    }

    /// Returns whether the process exists and is not a zombie.
    private func isRunning(_ pid: pid_t) -> Bool {
        guard let status = try? String(contentsOfFile: "/proc/\(pid)/stat", encoding: .utf8) else { return false }
        return !status.contains(") Z ")
    }
}

extension String {
    fileprivate var firstLine: String { String(self.prefix { $0 != "\n" }) }
}
