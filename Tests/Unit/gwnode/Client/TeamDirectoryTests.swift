import Configuration
import Testing
import gwnode

@Suite struct TeamDirectoryTests {
    private func files(_ paths: String) -> [ConfigurationFile] {
        paths.split(separator: " ").map { path in
            ConfigurationFile(name: String(path.split(separator: "/").last!), source: "", displayName: "\(path).json5")
        }
    }

    @Test(arguments: [
        ("main teams/shop/shop teams/shop/extra", true), ("teams/shop/known teams/blog/blog", true),
        ("teams/shop/main teams/blog/blog", true), ("main a/shop a/extra b/blog", true),
        ("main a/shop a/known b/blog", false), ("main teams/shop teams/extra", false),
        ("main teams/shop/shop teams/shop/blog teams/ops/ops", false),
        ("/shop/main /shop/extra /shop/teams/shop", false),
        ("t/shop/main", true), ("t/shop/d/main t/shop/d/shop", true), ("shop/main shop/shop shop/extra", false),
        ("t/shop/main t/shop/shop", true), ("main t/shop/shop t/shop/blog", true),
        ("main t/shop/old/known", true),
        ("main t/shop/shop t/blog/blog", false), ("main shop extra", false),
    ])
    func aFurtherFileOfATeamIsRefused(paths: String, isRefused: Bool) {
        let check = TeamDirectoryCheck(files(paths), granted: ["shop", "blog"]) { path in
            ["t/shop", "t/blog"].contains(path)
        }
        #expect(((try? check.refuseStrayFiles(known: ["known"])) == nil) == isRefused)
    }

    @Test(arguments: [
        ("t/shop/main", true), ("t/shop/d/main t/shop/d/y", true), ("t/a/main t/a/shop", true),
        ("t/a/main t/b/blog", true),
        ("shop/main shop/t/blog", false), ("main shop", false), ("../main shop/shop", false), ("/etc/main", false),
        ("ops/main t/shop/shop", false),
    ])
    func aMainFileAmongTheTeamsIsDoubted(paths: String, isDoubted: Bool) {
        let check = TeamDirectoryCheck(files(paths), granted: ["shop", "blog"]) { _ in false }
        #expect((check.doubtAboutMainFile() != nil) == isDoubted)
    }

    @Test(arguments: [
        ("main t/shop/shop t/shop/blog", true), ("t/shop/shop t/shop/blog", true), ("main t/a/blog t/shop/shop", true),
        ("main t/shop/blog/blog", true), ("main t/shop t/blog", false), ("main t/shop/shop t/blog/d/blog", false),
        ("shop/main shop/t/blog", false),
    ])
    func aPartOutsideItsDirectoryIsDoubted(paths: String, isDoubted: Bool) {
        let check = TeamDirectoryCheck(files(paths), granted: ["shop", "blog"]) { _ in false }
        #expect((check.doubtAboutParts() != nil) == isDoubted)
    }

    @Test(arguments: [
        ("shop", false), ("d/cart", false), ("../b/blog", false), ("/repo/main", false), ("/repo/t/ab/extra", false),
        ("main", true), ("extra", true), ("blog", true), ("t/b/blog", true), ("/repo/shop", true), ("../b/shop", true),
    ])
    func aGrantedDirectoryHoldsOnlyItsParts(path: String, isRefused: Bool) {
        let directories = GrantedDirectories(
            ["shop": "t/a", "cart": "t/a/", "blog": "t/b"], workingDirectory: "/repo/t/a")
        #expect(((try? directories.check(files(path)[0])) == nil) == isRefused)
    }

    @Test(arguments: [(["shop"], true), (["shop", "blog"], false)] as [(Set<String>, Bool)])
    func doubtRemainsUntilEveryGrantHasADirectory(named: Set<String>, isDoubted: Bool) {
        let check = TeamDirectoryCheck(files("t/a/shop t/b/main"), granted: ["shop", "blog"], withDirectory: named) {
            _ in false
        }
        #expect((check.doubtAboutMainFile() != nil) == isDoubted)
    }

    @Test(arguments: [
        ("/t/blog", "main blog", true), ("/t/blog/prod", "extra blog", true), ("/t/blog", "../../main blog", false),
        ("/src/blog", "main blog", true), ("/one/blog", "main", true), ("/src/blog", "main t/blog", false),
    ])
    func theWorkingDirectoryMayBeATeams(directory: String, paths: String, isDoubted: Bool) {
        let directories = GrantedDirectories(["shop": "t/sales"], workingDirectory: directory)
        let doubt = directories.doubtAboutWorkingDirectory(files(paths), granted: ["shop", "blog"]) {
            ["/t/sales", "/one/blog/blog.json5"].contains($0)
        }
        #expect((doubt != nil) == isDoubted)
    }
}
