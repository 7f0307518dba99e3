import CLinux
import Glibc

/// A signalfd. It turns signals into poller events, so that one thread handles them in order.
public struct SignalDescriptor: ~Copyable, Sendable {
    private let descriptor: FileDescriptor

    /// Blocks `signals` in the calling thread and in all threads that it starts afterwards. Call this before starting
    /// any other thread.
    public init(_ signals: [Int32]) throws(SystemError) {
        var set = sigset_t()
        sigemptyset(&set)
        for signal in signals { sigaddset(&set, signal) }
        let code = pthread_sigmask(SIG_BLOCK, &set, nil)
        guard code == 0 else { throw SystemError("pthread_sigmask", code: code) }
        let raw = signalfd(-1, &set, Int32(SFD_CLOEXEC) | Int32(SFD_NONBLOCK))
        guard raw >= 0 else { throw SystemError("signalfd") }
        descriptor = FileDescriptor(owning: raw)
    }

    public var raw: Int32 { descriptor.raw }

    /// Waits for a signal and consumes it. Returns false if none arrives in time.
    public borrowing func waitForSignal(withinMilliseconds timeout: Int32) -> Bool {
        !Poll.wait(for: raw, until: .now() + .milliseconds(UInt64(timeout))).isEmpty && next() != nil
    }

    /// Consumes and returns the next pending signal, or returns nil if there is none.
    public borrowing func next() -> Int32? {
        var info = signalfd_siginfo()
        let size = MemoryLayout<signalfd_siginfo>.size
        guard read(descriptor.raw, &info, size) == size else { return nil }
        return Int32(info.ssi_signo)
    }
}

/// Makes a write to a closed connection, or beyond `ulimit -f`, fail with an error instead of killing the process.
public func ignoreSignalsOfFailedWrites() {
    for number in [SIGPIPE, SIGXFSZ] { signal(number, SIG_IGN) }
}

public func blockSignalOnThisThread(_ signal: Int32) {
    var set = sigset_t()
    sigemptyset(&set)
    sigaddset(&set, signal)
    pthread_sigmask(SIG_BLOCK, &set, nil)
}
