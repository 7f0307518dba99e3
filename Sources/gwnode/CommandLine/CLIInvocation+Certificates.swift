import Model
import Posix

extension CLIInvocation {
    static func authority(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        .makeAuthority(directory: directory(parsed), days: try number("--days", parsed, 1...7300) ?? 3650)
    }

    static func certificates(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let node = try number("--node", parsed, NodeConfiguration.nodeIDRange)
        let days = try number("--days", parsed, 1...3650) ?? 825
        guard let name = parsed.value("--operator") else {
            return .issueCertificates(
                directory: directory(parsed), nodeFile: parsed.operands[0], only: node.map(UInt64.init), days: days,
                renew: parsed.has("--renew"))
        }
        if node != nil { throw UsageError("--node and --operator cannot be used together") }
        let hasValidCharacters = name.utf8.allSatisfy { byte in
            UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte || UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte | 0x20
                || "-_.".utf8.contains(byte)
        }
        guard 1...40 ~= name.utf8.count, hasValidCharacters, name.utf8.first != UInt8(ascii: ".") else {
            throw UsageError(
                "--operator \(printable(name)) is not a name of 1 to 40 letters, digits, `-`, `_` and `.`")
        }
        return .issueOperatorCertificate(
            directory: directory(parsed), nodeFile: parsed.operands[0], name: name, days: days,
            renew: parsed.has("--renew"))
    }

    private static func directory(_ parsed: ParsedArguments) -> String { parsed.value("--directory") ?? "." }

    static func number(
        _ option: String, _ parsed: ParsedArguments, _ range: ClosedRange<Int>
    ) throws(UsageError) -> Int? {
        guard let text = parsed.value(option) else { return nil }
        guard let number = Int(text), range.contains(number) else {
            let (first, last) = (range.lowerBound, range.upperBound)
            throw UsageError("\(option) \(printable(text)) is not a number from \(first) to \(last)")
        }
        return number
    }
}
