import Configuration
import Testing
import gwnode

@Suite struct TeamDirectoryTests {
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
        let files = paths.split(separator: " ").map { path in
            ConfigurationFile(name: String(path.split(separator: "/").last!), source: "", displayName: "\(path).json5")
        }
        let check = TeamDirectoryCheck(files, granted: ["shop", "blog"]) { path in ["t/shop", "t/blog"].contains(path) }
        #expect(((try? check.refuseStrayFiles(known: ["known"])) == nil) == isRefused)
    }

    @Test(arguments: [("t/shop/x", "shop"), ("t/shop/d/x t/shop/d/y", "shop"), ("shop/x shop/t/y", ""), ("x shop", "")])
    func aSoleDirectoryMayBeATeams(paths: String, team: String) {
        let files = paths.split(separator: " ").map { ConfigurationFile(source: "", displayName: "\($0).json5") }
        #expect(TeamDirectoryCheck(files, granted: ["shop"]).possibleTeam ?? "" == team)
    }
}
