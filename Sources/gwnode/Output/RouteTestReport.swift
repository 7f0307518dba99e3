import Model
import Posix
import Proxy

/// The results of `gwnode test`, for the terminal and for CI systems.
struct RouteTestReport {
    struct File {
        let name: String
        let results: [RouteTestResult]

        var failed: [RouteTestResult] { results.filter { !$0.failures.isEmpty } }
    }

    let files: [File]

    var failureCount: Int { files.reduce(0) { $0 + $1.failed.count } }
    private var caseCount: Int { files.reduce(0) { $0 + $1.results.count } }

    var summary: String {
        let cases: String = counted(caseCount, "case")
        return failureCount == 0 ? "\(cases) passed" : "\(failureCount) of \(cases) failed"
    }

    var failuresText: String {
        files.flatMap { file in file.failed.map { Self.lines(of: $0, in: file).joined(separator: "\n") + "\n\n" } }
            .joined()
    }

    private static func lines(of result: RouteTestResult, in file: File) -> [String] {
        let heading: String = printable("\(file.name):\(result.testCase.line): \(result.testCase.name)")
        let explanation: [String] =
            result.explanation.map { RouteExplanationFormatter.text($0).split(separator: "\n").map { "    \($0)" } }
            ?? []
        return [heading] + result.failures.map { "  \(printable($0))" } + explanation
    }

    /// Each file of cases is a test suite.
    var junitXML: String {
        var lines: [String] = [
            #"<?xml version="1.0" encoding="UTF-8"?>"#,
            #"<testsuites name="gwnode test" tests="\#(caseCount)" failures="\#(failureCount)" errors="0">"#,
        ]
        for file in files {
            let counts: String = #"tests="\#(file.results.count)" failures="\#(file.failed.count)" errors="0""#
            lines.append(#"  <testsuite name="\#(Self.escaped(file.name))" \#(counts) skipped="0" time="0">"#)
            lines += Self.testCaseElements(of: file)
            lines.append("  </testsuite>")
        }
        return (lines + ["</testsuites>\n"]).joined(separator: "\n")
    }

    private static func testCaseElements(of file: File) -> [String] {
        let path: String = escaped(file.name)
        var uses: [String: Int] = [:]
        return file.results.map { result in
            // CI systems show only one of the cases that share a name, which could hide a failure.
            let use: Int = uses[result.testCase.name, default: 0] + 1
            uses[result.testCase.name] = use
            let name: String = escaped(result.testCase.name) + (use == 1 ? "" : " (\(use))")
            let start: String =
                #"    <testcase name="\#(name)" classname="\#(path)" file="\#(path)" line="\#(result.testCase.line)" time="0""#
            guard let first = result.failures.first else { return start + "/>" }
            let details: String = lines(of: result, in: file).map(escaped).joined(separator: "\n")
            return start + #"><failure message="\#(escaped(first))">\#(details)</failure></testcase>"#
        }
    }

    /// `printable` removes every character that XML cannot hold.
    private static func escaped(_ text: String) -> String {
        var result: String = ""
        for scalar in printable(text).unicodeScalars {
            switch scalar {
            case "&": result += "&amp;"
            case "<": result += "&lt;"
            case ">": result += "&gt;"
            case "\"": result += "&quot;"
            case _: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
