import Configuration
import Testing
import gwnode

@Suite struct FileOwnershipTests {
    private static let withoutDirectories = "{ parts: [{ name: 'shop' }, { name: 'blog', directory: 't/b' }] }"
    private static let withDirectories = """
        { parts: [{ name: 'shop', directory: 't/a' }, { name: 'cart', directory: 't/a/' },
                  { name: 'blog', directory: 't/b' }] }
        """

    /// The files `gateway` and `next` have listeners, and all others are parts.
    private func isRefused(_ paths: String, inForce: String, given: String? = nil, in directory: String = "/repo")
        -> Bool
    {
        let files = paths.split(separator: " ").map { path in
            let name = String(path.split(separator: "/").last!)
            let isMain = ["gateway", "next"].contains(name)
            return ConfigurationFile(
                name: isMain ? "main" : name, source: isMain ? given ?? inForce : "", displayName: "\(path).json5")
        }
        let ownership = FileOwnership(files, workingDirectory: directory)
        return (try? ownership.refuseStrayFiles(mainFileInForce: Array(inForce.utf8))) == nil
    }

    @Test(arguments: [withDirectories, withoutDirectories]) func grantsFixTheNameOfTheMainFile(main: String) {
        #expect(!isRefused("gateway", inForce: main) && !isRefused("/etc/gwnode/gateway", inForce: main))
        #expect(isRefused("next", inForce: main) && isRefused("next extra", inForce: main))
        #expect(isRefused("next", inForce: main, given: "{}"), "a team's file cannot drop the grants")
        #expect(!isRefused("ops/next", inForce: "{}", given: main))
    }

    @Test(arguments: [
        ("t/a/gateway", true), ("./t/a/gateway t/a/shop", true), ("../t/a/gateway", true),
        ("gateway t/a/shop t/a/extra", true), ("t/a/extra t/b/blog", true), ("/r/t/a/gateway /r/t/b/blog", true),
        ("gateway t/a/shop t/b/blog", false), ("gateway shop extra", false), ("../gateway ./extra", true),
        ("../gateway shop", false), ("/r/gateway /r/extra /r/t/a/shop", false),
    ])
    func trustedFilesStayAtTheTopWhileAGrantHasNoDirectory(paths: String, isStray: Bool) {
        #expect(isRefused(paths, inForce: Self.withoutDirectories) == isStray)
    }

    @Test func partsAnswerToTheGrantsOfTheGivenMainFile() {
        #expect(isRefused("gateway t/a/extra", inForce: "{}", given: Self.withoutDirectories))
        #expect(!isRefused("gateway ops/extra", inForce: Self.withoutDirectories, given: Self.withDirectories))
    }

    @Test(arguments: [
        ("shop", false), ("d/cart", false), ("../b/blog", false), ("../../ops/gateway", false),
        ("/repo/t/ab/extra", false), ("gateway", true), ("extra", true), ("blog", true), ("t/b/blog", true),
        ("/repo/shop", true), ("../b/shop", true),
    ])
    func aGrantedDirectoryHoldsOnlyItsParts(path: String, isStray: Bool) {
        #expect(isRefused(path, inForce: Self.withDirectories, in: "/repo/t/a") == isStray)
    }
}
