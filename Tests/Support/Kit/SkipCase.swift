import Testing

/// Cancels the current test case, and says so, because the console shows a cancelled case as passed.
func skipCase(because reason: String) throws -> Never {
    print("SKIPPED \(Test.current?.name ?? "a test"): \(reason)")
    try Test.cancel(Comment(rawValue: reason))
}
