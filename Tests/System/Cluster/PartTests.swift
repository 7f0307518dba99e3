import Posix
import Testing

extension ClusterTests {
    @Suite struct PartTests {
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
            let main = try write("main", cluster.gatewayFile().replacing("routes: [", with: grant))
            try run("config apply \(main) \(part("shop", "s1")) \(part("blog", "b1"))")
            try expect("/shop", "s1")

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
            let ungranted = try cluster.runWithRetries(["config", "apply", write("main", cluster.gatewayFile())])
            #expect(ungranted.output.contains("without its grant"), "\(ungranted)")
            let rolledBack = try cluster.runWithRetries(["config", "rollback", "--part", "main"])
            #expect(rolledBack.output.contains("without its grant"), "\(rolledBack)")

            try run("config remove blog")
            try cluster.waitUntilAllWorkersRespond("/blog") { $0.body != "b2" }
            try run("config rollback")
            try expect("/blog", "b2")
        }
    }
}
