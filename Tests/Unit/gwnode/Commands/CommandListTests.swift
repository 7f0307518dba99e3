import FoundationEssentials
import Testing
import gwnode

extension CommandSyntax: CustomTestStringConvertible {
    package var testDescription: String { name }
}

@Suite struct CommandListTests {
    @Test func namesAreUniqueAndNoneIsAlsoAGroup() {
        let names = CommandList.syntaxes.map(\.name)
        let groups = CommandList.syntaxes.flatMap { $0.words.dropLast() }
        #expect(Set(names).count == names.count)
        #expect(Set(names).intersection(groups) == [])
    }

    @Test func everyDeclaredCommandIsListed() throws {
        let folder = "/" + #filePath.split(separator: "/").dropLast(5).joined(separator: "/") + "/Sources/gwnode"
        var declared: Set<String> = []
        for path in try FileManager.default.subpathsOfDirectory(atPath: folder) where path.hasSuffix(".swift") {
            for line in try String(contentsOfFile: "\(folder)/\(path)", encoding: .utf8).split(separator: "\n")
            where line.hasSuffix("Command {") {
                let words = line.split { $0 == " " || $0 == ":" }
                if let index = words.firstIndex(of: "struct") { declared.insert(String(words[index + 1])) }
            }
        }
        #expect(declared.symmetricDifference(CommandList.all.map { "\($0)" }) == [])
    }

    @Test(arguments: CommandList.syntaxes)
    func everyCommandHasOneOrTwoWordsAndDistinctOptions(_ syntax: CommandSyntax) {
        #expect(1...2 ~= syntax.words.count)
        #expect(Set(syntax.options.map(\.name)).count == syntax.options.count)
    }

    @Test(arguments: CommandList.syntaxes)
    func everyCommandHasHelpWithin100Columns(_ syntax: CommandSyntax) {
        let text = HelpText.details(of: syntax)
        #expect(text.contains("\n\nUsage: gwnode \(syntax.name)"))
        #expect(text.split(separator: "\n").allSatisfy { $0.count <= 100 })
        let overview = HelpText.overview.split(separator: "\n")
        #expect(overview.count { $0.hasPrefix("  \(syntax.name)  ") && $0.hasSuffix(syntax.summary) } == 1)
    }

    @Test func commonCommandsFitOneScreen() {
        let lines = HelpText.commonCommands.split(separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.count <= 24 && lines.allSatisfy { $0.count <= 80 })
    }
}
