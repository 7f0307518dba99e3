extension CLIInvocation {
    private static let maxTokenBytes = 64

    static func restore(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let token = parsed.value("--token")
        if let token, token.utf8.count > maxTokenBytes || !token.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) {
            throw UsageError(
                "--token can have at most \(maxTokenBytes) visible ASCII characters; copy what the first node printed")
        }
        return .restoreSnapshot(
            file: parsed.operands[0], configPath: try configPath(parsed), token: token,
            keySource: try BackupKeySource(parsed),
            isConfirmed: parsed.has("--yes"))
    }
}
