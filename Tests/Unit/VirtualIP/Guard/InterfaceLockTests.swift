import CLinux
import Glibc
import Posix
import Testing
import VirtualIP

@Suite struct InterfaceLockTests {
    /// An interface name that is unique to this test. The lock does not check that the interface exists.
    private let interface = "test\(UInt32.random(in: 0 ... .max))"

    @Test func secondGatewayIsRejectedWithTheOwnersPID() throws {
        let first = try NetworkInterfaceLock(of: interface)
        let error = #expect(throws: VirtualIPError.self) {
            try NetworkInterfaceLock(of: interface, timeout: .milliseconds(20))
        }
        let reason = "another gateway, process \(getpid()), already manages the virtual addresses on \(interface)"
        #expect(error?.message == reason)
        withExtendedLifetime(first) {}
    }

    @Test func releasedLockCanBeAcquiredAgain() throws {
        do { withExtendedLifetime(try NetworkInterfaceLock(of: interface)) {} }
        #expect(NetworkInterfaceLock.owner(of: interface) == nil)
        withExtendedLifetime(try NetworkInterfaceLock(of: interface)) {}
    }

    /// During an upgrade, the new process receives a duplicate of the lock's socket.
    @Test func adoptedSocketKeepsTheLock() throws {
        let socket = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        let isBound = AbstractUnixAddress("gwnode-gateway-\(interface)").withSockaddr { bind(socket, $0, $1) } == 0
        try #require(isBound)
        let copy = FileDescriptor.duplicate(of: socket)
        let adopted = NetworkInterfaceLock(adopting: copy)
        close(socket)
        #expect(NetworkInterfaceLock.owner(of: interface) == getpid())
        withExtendedLifetime(adopted) {}
    }

    @Test func aGuardOfAnotherGatewayIsLeftAlone() throws {
        let interfaceLock = try NetworkInterfaceLock(of: interface)
        let guardLock = try VirtualIPGuardLock(interface: interface, gateway: getpid())
        let error = #expect(throws: VirtualIPError.self) {
            _ = try VirtualIPGuardLock(interface: interface, gateway: getpid() + 1)
        }
        #expect(error?.message.contains("process \(getpid())") == true)
        withExtendedLifetime(interfaceLock) {}
        _ = consume guardLock
    }

    @Test func hungOrphanedGuardIsKilled() throws {
        let staleGuard = try spawnLockHolder(of: "guard", arguments: ["guard", interface])
        let interfaceLock = try NetworkInterfaceLock(of: interface)
        let guardLock = try VirtualIPGuardLock(interface: interface, gateway: getpid(), timeout: .milliseconds(20))
        #expect(staleGuard.wait() == .killed(signal: SIGKILL))
        _ = consume guardLock
        withExtendedLifetime(interfaceLock) {}
    }

    @Test func lockHolderThatIsNotAGuardIsNotKilled() throws {
        let other = try spawnLockHolder(of: "guard", arguments: [])
        let interfaceLock = try NetworkInterfaceLock(of: interface)
        let error = #expect(throws: VirtualIPError.self) {
            _ = try VirtualIPGuardLock(interface: interface, gateway: getpid(), timeout: .milliseconds(20))
        }
        #expect(error?.message.contains("process \(other.pid)") == true && other.poll() == nil)
        other.signal(SIGKILL)
        _ = other.wait()
        withExtendedLifetime(interfaceLock) {}
    }

    /// Any user of the machine can bind an abstract socket name.
    @Test(.enabled(if: geteuid() == 0, "only root can start a process of another user"))
    func unprivilegedProcessCannotBlockTheLocks() throws {
        let untrustedProcesses = try ["gateway", "guard"].map {
            try spawnLockHolder(of: $0, arguments: [], user: 65534)
        }
        let interfaceLock = try NetworkInterfaceLock(of: interface, timeout: .milliseconds(20))
        #expect(NetworkInterfaceLock.owner(of: interface) == getpid())
        #expect(throws: VirtualIPError.self) { try NetworkInterfaceLock(of: interface, timeout: .milliseconds(20)) }
        let guardLock = try VirtualIPGuardLock(interface: interface, gateway: getpid(), timeout: .milliseconds(20))
        #expect(throws: VirtualIPError.self) {
            _ = try VirtualIPGuardLock(interface: interface, gateway: getpid() + 1, timeout: .milliseconds(20))
        }
        for process in untrustedProcesses {
            #expect(process.poll() == nil)
            process.signal(SIGKILL)
            _ = process.wait()
        }
        _ = consume guardLock
        withExtendedLifetime(interfaceLock) {}
    }

    @Test func parsesCapNetAdminFromProcStatus() {
        #expect(AbstractSocketLockOwner.hasNetAdminCapability(status: "Name:\tgwnode\nCapEff:\t0000000000003000\n"))
        #expect(!AbstractSocketLockOwner.hasNetAdminCapability(status: "Name:\tother\nCapEff:\t0000000000002000\n"))
        #expect(!AbstractSocketLockOwner.hasNetAdminCapability(status: "Name:\tCapEff:\n"))
    }

    /// Starts a process that binds the lock's abstract socket name and then sleeps. Returns once the name is bound.
    private func spawnLockHolder(of name: String, arguments: [String], user: UInt32? = nil) throws -> ChildProcess {
        let program = """
            import os, socket, sys, time
            name = socket.socket(socket.AF_UNIX)
            if \(user ?? 0): os.setuid(\(user ?? 0))
            name.bind("\\0gwnode-\(name)-\(interface)"); name.listen()
            os.write(0, b"1"); time.sleep(1000)
            """
        let ends = try VirtualIPGuardChannel.pair()
        let parentEnd = FileDescriptor(owning: ends.gateway)
        let childEnd = FileDescriptor(owning: ends.guard)
        let process = try ChildProcess("/usr/bin/python3", ["-c", program] + arguments, input: childEnd.raw)
        var byte: UInt8 = 0
        try #require(recv(parentEnd.raw, &byte, 1, 0) == 1)
        return process
    }
}
