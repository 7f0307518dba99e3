import HTTP
import Model
import Posix
import State
import Synchronization
import Testing

@testable import GatewayTestKit

@Suite struct PartTokenTests {
    @Test func aPartTokenNeitherReadsNorChangesOtherFiles() throws {
        let api = AdminAccessFixture()
        let admin = try api.makeToken("admin", .role(.admin))
        let shop = try api.makeToken("shop", .parts(["shop", "ungranted", "main"]))
        let main = """
            {listeners:[{name:'web',port:80}],routes:[{name:'hidden',path:'/',respond:{}}],\
            parts:[{name:'shop',paths:'/shop'}]}
            """
        func part(_ path: String, _ name: String) -> String { "{routes:[{name:'\(name)',path:'\(path)',respond:{}}]}" }
        let files = [("main", main), ("blog", part("/blog", "hidden"))].map { #"{"part":"\#($0)","text":"\#($1)"}"# }
        let body = #"{"files":[\#(files.joined(separator: ","))]}"#
        try #require(try api.send(.put, ["v1", "config", "files"], body: body, token: admin).status == 200)

        func send(_ method: HTTPMethod, _ path: String, part: String?, url: String = "/", body: String = "") throws
            -> UInt16
        {
            var query = ["url": "http://host" + url]
            query["part"] = part
            let segments = ["v1"] + path.split(separator: "/").map(String.init)
            let response = try api.send(method, segments, query: query, body: body, token: shop)
            #expect(!response.text.contains("hidden"), "\(path): \(response.text)")
            return response.status
        }
        #expect(try send(.put, "config", part: "shop", body: part("/shop", "own")) == 200)
        let before = api.node.storage.withLock { $0.state }
        for path in ["config", "config/history", "config/diff", "config/parts", "routes", "explain"] {
            #expect(try send(.get, path, part: "shop", url: "/shop") == 200, "\(path)")
            for other in [nil, "main", "blog"] { #expect(try send(.get, path, part: other) == 403, "\(path)") }
        }
        for other in [nil, "main", "blog"] {
            #expect(try send(.put, "config", part: other, body: main) == 403)
            #expect(try send(.post, "config/rollback", part: other) == 403)
        }
        #expect(try send(.delete, "config", part: "blog") == 403)
        #expect(try send(.get, "explain", part: "shop", url: "/blog") == 404)
        #expect(try send(.post, "explain", part: "shop", body: body) == 400)
        #expect(try send(.put, "config", part: "shop", body: part("/blog/x", "own")) == 422)
        #expect(try send(.put, "config", part: "ungranted", body: part("/x", "own")) == 422)
        #expect(api.node.storage.withLock { $0.state } == before)
    }
}
