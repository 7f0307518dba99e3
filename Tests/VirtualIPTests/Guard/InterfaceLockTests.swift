import CLinux
import Glibc
import Posix
import Testing
import VirtualIP

@Suite struct InterfaceLockTests {
    /// An interface name that is unique to this test. The lock does not check that the interface exists.
    private let interface = "test\(UInt32.random(in: 0 ... .max))"

    @Test func aSecondGatewayIsRefusedAndToldOfTheFirst() throws {
        let first = try InterfaceLock(of: interface)
        let refusal = #expect(throws: VirtualIPError.self) {
            try InterfaceLock(of: interface, patience: .milliseconds(20))
        }
        let reason = "another gateway, process \(getpid()), already manages the virtual addresses on \(interface)"
        #expect(refusal?.what == reason)
        withExtendedLifetime(first) {}
    }

    @Test func anEndedGatewayLeavesTheInterfaceToTheNext() throws {
        do { withExtendedLifetime(try InterfaceLock(of: interface)) {} }
        #expect(InterfaceLock.owner(of: interface) == nil)
        withExtendedLifetime(try InterfaceLock(of: interface)) {}
    }

    /// During an upgrade, the new process receives a duplicate of the lock's socket.
    @Test func theClaimGoesOnWithWhoAdoptsIt() throws {
        let socket = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        let isBound = AbstractUnixAddress("gwnode-gateway-\(interface)").with { bind(socket, $0, $1) } == 0
        try #require(isBound)
        let copy = FileDescriptor.copy(of: socket)
        let adopted = InterfaceLock(adopting: copy)
        close(socket)
        #expect(InterfaceLock.owner(of: interface) == getpid())
        withExtendedLifetime(adopted) {}
    }

    @Test func aGuardOfAnotherGatewayIsLeftAlone() throws {
        let claim = try InterfaceLock(of: interface)
        let lock = try GuardLock(interface: interface, gateway: getpid())
        let refusal = #expect(throws: VirtualIPError.self) {
            _ = try GuardLock(interface: interface, gateway: getpid() + 1)
        }
        #expect(refusal?.what.contains("process \(getpid())") == true)
        withExtendedLifetime(claim) {}
        _ = consume lock
    }

    @Test func aGuardThatLostItsGatewayAndHangsIsKilled() throws {
        let former = try owner(of: "guard", arguments: ["guard", interface])
        let claim = try InterfaceLock(of: interface)
        let lock = try GuardLock(interface: interface, gateway: getpid(), patience: .milliseconds(20))
        #expect(former.wait() == .killed(signal: SIGKILL))
        _ = consume lock
        withExtendedLifetime(claim) {}
    }

    @Test func whatIsNoGuardIsNotKilled() throws {
        let other = try owner(of: "guard", arguments: [])
        let claim = try InterfaceLock(of: interface)
        let refusal = #expect(throws: VirtualIPError.self) {
            _ = try GuardLock(interface: interface, gateway: getpid(), patience: .milliseconds(20))
        }
        #expect(refusal?.what.contains("process \(other.pid)") == true && other.poll() == nil)
        other.signal(SIGKILL)
        _ = other.wait()
        withExtendedLifetime(claim) {}
    }

    /// Any user of the machine can bind an abstract socket name.
    @Test(.enabled(if: geteuid() == 0, "only root can start a process of another user"))
    func aStrangerWhoTakesTheNamesKeepsNobodyFromWork() throws {
        let strangers = try ["gateway", "guard"].map { try owner(of: $0, arguments: [], user: 65534) }
        let claim = try InterfaceLock(of: interface, patience: .milliseconds(20))
        #expect(InterfaceLock.owner(of: interface) == getpid())
        #expect(throws: VirtualIPError.self) { try InterfaceLock(of: interface, patience: .milliseconds(20)) }
        let lock = try GuardLock(interface: interface, gateway: getpid(), patience: .milliseconds(20))
        #expect(throws: VirtualIPError.self) {
            _ = try GuardLock(interface: interface, gateway: getpid() + 1, patience: .milliseconds(20))
        }
        for stranger in strangers {
            #expect(stranger.poll() == nil)
            stranger.signal(SIGKILL)
            _ = stranger.wait()
        }
        _ = consume lock
        withExtendedLifetime(claim) {}
    }

    @Test func theRightToKeepAddressesIsRead() {
        #expect(LockOwner.mayAdministerNetworks(status: "Name:\tgwnode\nCapEff:\t0000000000003000\n"))
        #expect(!LockOwner.mayAdministerNetworks(status: "Name:\tother\nCapEff:\t0000000000002000\n"))
        #expect(!LockOwner.mayAdministerNetworks(status: "Name:\tCapEff:\n"))
    }

    /// Starts a process that binds the lock's abstract socket name and then sleeps. Returns once the name is bound.
    private func owner(of name: String, arguments: [String], user: UInt32? = nil) throws -> ChildProcess {
        let program = """
            import os, socket, sys, time
            name = socket.socket(socket.AF_UNIX)
            if \(user ?? 0): os.setuid(\(user ?? 0))
            name.bind("\\0gwnode-\(name)-\(interface)"); name.listen()
            os.write(0, b"1"); time.sleep(1000)
            """
        let ends = try GuardChannel.pair()
        let near = FileDescriptor(owning: ends.gateway)
        let far = FileDescriptor(owning: ends.guard)
        let process = try ChildProcess("/usr/bin/python3", ["-c", program] + arguments, input: far.raw)
        var byte: UInt8 = 0
        try #require(recv(near.raw, &byte, 1, 0) == 1)
        return process
    }
}
