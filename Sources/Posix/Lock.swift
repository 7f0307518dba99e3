#if THREAD_SANITIZER
    import Glibc

    /// Replaces the standard library's `Mutex` in ThreadSanitizer builds. The sanitizer does not see that type's futex
    /// and would report every access that it protects as a race.
    public struct Lock<Value: ~Copyable>: ~Copyable, @unchecked Sendable {
        private let lock: UnsafeMutablePointer<pthread_mutex_t>
        private let value: UnsafeMutablePointer<Value>

        public init(_ initial: consuming sending Value) {
            lock = .allocate(capacity: 1)
            lock.initialize(to: pthread_mutex_t())
            pthread_mutex_init(lock, nil)
            value = .allocate(capacity: 1)
            value.initialize(to: initial)
        }

        deinit {
            pthread_mutex_destroy(lock)
            lock.deallocate()
            value.deinitialize(count: 1)
            value.deallocate()
        }

        public borrowing func withLock<Result: ~Copyable, Failure: Error>(
            _ body: (inout sending Value) throws(Failure) -> sending Result
        ) throws(Failure) -> sending Result {
            let (lock, value) = (lock, value)
            pthread_mutex_lock(lock)
            defer { pthread_mutex_unlock(lock) }
            return try body(&value.pointee)
        }
    }
#else
    import Synchronization

    /// The mutex that all of gwnode uses, so that ThreadSanitizer builds can replace it in one place.
    public typealias Lock<Value: ~Copyable> = Mutex<Value>
#endif
