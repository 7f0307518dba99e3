import CLinux
import Glibc
import Posix

/// A name that one process of a network namespace has at a time: an abstract Unix address, which the kernel frees with
/// the last descriptor of it, however its owner ends. Others can ask which process that is.
///
/// Any user can take such an address. One that may not keep addresses itself (`NameOwner`) holds up nobody for longer than
/// `patience`: after that, the name is taken with something random behind it, and whoever looks for its owner finds both.
struct ExclusiveName: ~Copyable {
    /// Of those who asked for the owner and were not dismissed; whoever asks beyond them learns nothing.
    private static let questions: Int32 = 4096
    /// What a process that was ended may take until its name is free.
    static let patience = Nanoseconds.seconds(2)
    private static let retryMilliseconds: ClosedRange<Int32> = 3...7
    /// Between the name and what is random; no interface has it in its name.
    private static let separator = ":"

    private let descriptor: FileDescriptor

    /// Nil when another one of us has it.
    init?(_ name: String, passingOver strangers: Bool = false) {
        var full = name
        var taken = Self.socket(boundTo: full)
        if taken == nil, strangers, Self.owner(of: name) == nil {
            full = Self.variant(of: name)
            taken = Self.socket(boundTo: full)
        }
        guard let socket = taken.take(), listen(socket.raw, Self.questions) == 0 else { return nil }
        // Of two that come at the same moment, under two names, at least one finds the other.
        let others = Self.variants(of: name).filter { $0 != full }
        if others.contains(where: { Self.owner(ofExactly: $0) != nil }) { return nil }
        descriptor = socket
    }

    /// Waits for an owner that is about to end; nil when another one of us still has it after `patience`.
    init?(_ name: String, patience: Nanoseconds) {
        let deadline = Instant.now() + patience
        while true {
            let isLate = Instant.now() > deadline
            if let taken = ExclusiveName(name, passingOver: isLate) {
                self = taken
                return
            }
            if isLate { return nil }
            _ = poll(nil, 0, .random(in: Self.retryMilliseconds))
        }
    }

    /// Goes on with what another process had. From now on this one is the owner that others are told of.
    init(adopting raw: Int32) {
        descriptor = FileDescriptor(owning: raw)
        _ = listen(raw, Self.questions)
    }

    var raw: Int32 { descriptor.raw }

    /// Lets those go who have asked.
    borrowing func dismissQuestions() {
        while true {
            let raw = clinux_accept(descriptor.raw, nil, nil)
            if raw < 0 { return }
            close(raw)
        }
    }

    /// The one of us that has `name`; nil when nobody has it, or a stranger.
    static func owner(of name: String) -> NameOwner? {
        owner(ofExactly: name) ?? variants(of: name).lazy.compactMap { owner(ofExactly: $0) }.first
    }

    private static func owner(ofExactly name: String) -> NameOwner? {
        guard let socket = socket(), AbstractAddress(name).with({ connect(socket.raw, $0, $1) }) == 0,
            let owner = NameOwner(ofPeer: socket.raw), owner.mayKeepAddresses
        else { return nil }
        return owner
    }

    /// For who finds a stranger at `name`.
    static func variant(of name: String) -> String {
        "\(name)\(separator)\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    }

    /// Such names that are taken at the moment, by whomever.
    static func variants(of name: String) -> [String] {
        guard let table = try? readFile("/proc/self/net/unix", limit: 64 << 20) else { return [] }
        let prefix = Array("@\(name)\(separator)".utf8)
        return table.split(separator: UInt8(ascii: "\n")).compactMap { line in
            guard let path = line.split(separator: UInt8(ascii: " ")).last, path.starts(with: prefix),
                path.count <= UnixSocket.longestPath
            else { return nil }
            return String(decoding: path.dropFirst(), as: UTF8.self)
        }
    }

    private static func socket(boundTo name: String) -> FileDescriptor? {
        guard let socket = socket(), AbstractAddress(name).with({ bind(socket.raw, $0, $1) }) == 0 else { return nil }
        return socket
    }

    private static func socket() -> FileDescriptor? {
        let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = Glibc.socket(AF_UNIX, type, 0)
        return raw >= 0 ? FileDescriptor(owning: raw) : nil
    }
}
