import Admin
import Model
import Node
import Posix

enum CacheCommands {
    static func purge(_ client: ClusterAdminClient, _ document: CachePurgeDocument) throws(CommandError)
        -> ExitCode
    {
        _ = try client.send(.post("/v1/cache/purge", MemberCommands.encoded(document)))
        let scope = (try? document.purge())?.description ?? "everything"
        Terminal.write(printable("purged \(scope) from the caches of all nodes") + "\n")
        return .success
    }
}
