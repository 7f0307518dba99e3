import Glibc
import Posix
import Testing

extension ClusterTests {
    @Suite struct PartTests {
        @Test func aPartWithAGrantReadsNothingOfTheOperators() throws {
            let cluster = try TestCluster(backends: 1)
            let (main, part) = ("\(cluster.directory)/gateway.json5", "\(cluster.directory)/teams/shop.json5")
            try makeDirectories("\(cluster.directory)/teams")
            for name in ["token", "teams/page", "teams/.env"] {
                try replaceFile("\(cluster.directory)/\(name)", with: Array("text".utf8))
            }
            try #require(symlink("../token", "\(cluster.directory)/teams/link") == 0)
            func grant(_ keys: String) throws {
                let grant = "parts: [{ name: 'shop', paths: '/shop', \(keys) }], routes: ["
                try replaceFile(main, with: Array(cluster.gatewayFile().replacing("routes: [", with: grant).utf8))
            }
            func run(_ arguments: [String], body: String) throws -> (status: Int32, output: String) {
                try replaceFile(part, with: Array("{ routes: [{ path: '/shop', respond: { body: '\(body)' } }] }".utf8))
                return try cluster.runWithRetries(["config"] + arguments + [part])
            }
            try grant("")
            #expect(try run(["apply", main], body: "${file:page}").status == 0)
            for reference in ["file:../token", "file:\(cluster.directory)/token", "file:link", "file:.env", "PATH"] {
                for arguments in [["apply", main], ["apply", "--part", "shop"], ["diff", "--part", "shop"]] {
                    let (status, output) = try run(arguments, body: "${\(reference)}")
                    #expect(status == 1 && output.contains(" grant"), "\(reference): \(output)")
                }
            }
            #expect(try run(["diff", "--part", "trusted"], body: "${file:../token}").status == 0)
            try replaceFile(part, with: try readFile(main, limit: 1 << 16))
            #expect(
                try cluster.runWithRetries(["config", "apply", part]).output.contains("would replace the main file"))
            try grant("variables: ['PATH']")
            #expect(try run(["apply", main], body: "${PATH}").status == 0)
        }

        @Test func partsAreAppliedListedAndRolledBackSeparately() throws {
            let cluster = try TestCluster(backends: 1)
            func write(_ name: String, _ text: String) throws -> String {
                try replaceFile("\(cluster.directory)/\(name).json5", with: Array(text.utf8))
                return "\(cluster.directory)/\(name).json5"
            }
            func part(_ name: String, _ body: String) throws -> String {
                try write(name, "{ routes: [{ name: 'home', path: '/\(name)', respond: { body: '\(body)' } }] }\n")
            }
            @discardableResult func run(_ line: String) throws -> String {
                let (status, output) = try cluster.runWithRetries(line.split(separator: " ").map(String.init))
                try #require(status == 0, "\(line): \(output)")
                return output
            }
            func expect(_ path: String, _ body: String) throws {
                try cluster.waitUntilAllWorkersRespond(path) { $0.body == body }
            }
            let grant = "parts: [{ name: 'shop', paths: '/shop' }], routes: ["
            let main = try write("gateway", cluster.gatewayFile().replacing("routes: [", with: grant))
            let files = try [main, part("shop", "s1"), part("blog", "b1")]
            let unconfirmed = try cluster.runWithRetries(["config", "apply"] + files)
            #expect(unconfirmed.output.contains("refused: the new part blog has no grant"), "\(unconfirmed)")
            try run("config apply --yes \(files.joined(separator: " "))")
            try expect("/shop", "s1")

            try run("config diff --exit-code \(main) \(files[1])")
            try run("config diff --exit-code --prune \(files.joined(separator: " "))")
            let pruned = try cluster.runWithRetries(["config", "diff", "--exit-code", "--prune", main, files[1]])
            #expect(pruned.status == 1 && pruned.output.contains("+++ no part blog"), "\(pruned)")

            let shop = try part("shop", "s2")
            #expect(try run("config diff --part shop \(shop)").contains("s2"))
            #expect(try run("explain --part shop --file \(shop) http://host/shop").contains("shop/home"))
            try run("config apply --part shop \(shop)")
            try run("config apply --part blog \(part("blog", "b2"))")
            try run("config rollback --part shop")
            try expect("/blog", "b2")
            try expect("/shop", "s1")
            #expect(try run("config show --part shop --format json").contains(#""body": "s1""#))
            #expect(try run("config history").contains("main,blog,shop"))
            #expect(try run("routes --format json").contains("blog/home"))

            let outside = try cluster.runWithRetries(["config", "apply", "--part", "shop", part("other", "x")])
            #expect(outside.output.contains("/other is not granted"), "\(outside)")
            let ungranted = try cluster.runWithRetries(["config", "apply", write("gateway", cluster.gatewayFile())])
            #expect(ungranted.output.contains("without its grant"), "\(ungranted)")
            let rolledBack = try cluster.runWithRetries(["config", "rollback", "--part", "main"])
            #expect(rolledBack.output.contains("without its grant"), "\(rolledBack)")

            try run("config remove blog")
            try cluster.waitUntilAllWorkersRespond("/blog") { $0.body != "b2" }
            try run("config rollback --yes")
            try expect("/blog", "b2")
        }
    }
}
