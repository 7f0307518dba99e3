import Configuration
import HTTP
import Model
import Node
import Posix
import Raft
import State
import TLS

/// Fetches the certificate of a node whose file is written by hand, and which `members add` has announced.
struct AnnouncedJoin {
    private let options: JoinCommand
    private let nodeFile: String
    private let data: OfflineDataDirectory
    private let client: JoinClient

    private var node: NodeConfiguration { data.configuration }

    init(_ options: JoinCommand, nodeFile: String) throws(CommandError) {
        self.options = options
        self.nodeFile = nodeFile
        data = try OfflineDataDirectory(configPath: nodeFile)
        client = JoinClient(host: options.host, deadline: .now() + options.timeout)
    }

    func run() throws(CommandError) {
        guard node.join, let peer = node.localPeer else {
            throw CommandError(.failure, "\(nodeFile) would found a cluster; add `join: true` and the peers")
        }
        let hasData: Bool = OfflineDataDirectory.hasNodeData(data.directory)
        let files: NodeTrustFiles = NodeTrustFiles(dataDirectory: data.directory)
        if hasData, try CommandError.wrap({ () throws(TLSError) in try files.loadSettings() }) != nil {
            return Terminal.write("\(data.directory) already has a certificate; nothing was changed.\n")
        }
        let token: JoinToken = try options.readToken()
        if hasData {
            // The node was started before it had a certificate.
            try requireAnnouncement(of: peer, in: client.outline(with: token))
            let folder: String = try data.setAside(
                withNodeFile: CommandLineFileIO.readConfiguration(nodeFile, as: .node))
            Terminal.write("The previous data of \(node.node.name) is in \(printable(folder)).\n")
        }
        try data.prepareToJoin(try grant(for: peer, token))
        Terminal.write("\(node.node.name) has its certificate for cluster \(node.cluster). Start it now.\n")
    }

    private func grant(for peer: NodeConfiguration.Peer, _ token: JoinToken) throws(CommandError) -> JoinGrant {
        try CommandError.wrap { () throws(SystemError) in try makeDirectories(data.directory) }
        let key: PublicKey = try OfflineDataDirectory.asOwner(of: data.directory) { path in
            try NodeTrustFiles(dataDirectory: path).pendingKey(NodeTrustFiles.joinKeyNumber).publicKey
        }
        // This waits for the cluster. After it, only a repeated command, which has spent the token, gets no outline.
        _ = try client.send(JoinRequest(key: key, machine: nil), token)
        if let cluster = client.outlineIfAvailable(with: token) { try requireAnnouncement(of: peer, in: cluster) }
        // The cluster keeps the announced addresses, so a host name needs no resolving.
        let raft: SocketAddress =
            peer.raft.numericAddress ?? SocketAddress(ip: IPAddress(v4: 0), port: peer.raft.port)
        let machine: JoinRequest.Machine = JoinRequest.Machine(name: peer.name, raft: raft, admin: raft, replaces: nil)
        guard case (.admitted(let grant), _) = try client.send(JoinRequest(key: key, machine: machine), token) else {
            throw JoinClient.unexpectedResponse
        }
        guard grant.id == peer.id else {
            throw CommandError(.failure, "the cluster knows \(peer.name) as node \(grant.id); correct \(nodeFile)")
        }
        return grant
    }

    private func requireAnnouncement(of peer: NodeConfiguration.Peer, in cluster: ClusterOutline) throws(CommandError) {
        guard cluster.name == node.cluster else {
            throw CommandError(
                .failure,
                "\(options.host) belongs to cluster '\(printable(cluster.name))', but \(nodeFile) to '\(node.cluster)'")
        }
        let member: MemberRecord? = cluster.members.first { member in member.id == peer.id }
        if member?.version.isEmpty == false {
            throw CommandError(
                .failure,
                "node \(peer.id) has run before, and may have voted; remove it, and add this machine with a new id")
        }
        guard member?.name != peer.name || member?.raft != "\(peer.raft)" else { return }
        throw CommandError(
            .failure,
            "the cluster expects no such node; run this on a member first: gwnode members add --id \(peer.id) "
                + "--name \(peer.name) --raft \(peer.raft) --admin \(peer.admin)")
    }
}
