import Raft

extension AdminAction {
    static func addition(_ request: AdminRequest, of node: NodeID) throws(Rejection) -> MemberChange.Request {
        let document = try document(
            NewMemberDocument.self, in: request,
            form: #"{"name": "gw4", "raft": "10.0.0.4:8101", "admin": "10.0.0.4:8091", "votes": true}"#)
        guard Schema<String>.isName(document.name) else {
            throw refused(
                400, "invalid name", "use 1 to 64 letters, digits, `-`, `_` or `.`, the first a letter or digit")
        }
        guard let raft = HostPort(parsing: document.raft), let admin = AdminAddress(parsing: document.admin),
            admin != .tcp(raft)
        else {
            throw refused(400, "invalid raft or admin address", "use two different addresses such as 10.0.0.4:8101")
        }
        let record = MemberRecord(
            id: node, name: document.name, raft: raft.description, admin: admin.description, version: "")
        return .add(record, votes: document.votes)
    }

    static func target(_ request: AdminRequest) throws(Rejection) -> NodeID? {
        if request.body.isEmpty { return nil }
        let form = "{\"to\": 2} with the id of a node, or an empty body for the most up-to-date voter"
        guard let number = try document(LeadershipMoveDocument.self, in: request, form: form).to else { return nil }
        return try nodeID("\(number)")
    }

    fileprivate static func nodeID(_ text: String) throws(Rejection) -> NodeID {
        guard let number = Int(text), NodeConfiguration.nodeIDs.contains(number) else {
            throw refused(400, "invalid node id", "use a number from 1 to \(NodeConfiguration.nodeIDs.upperBound)")
        }
        return NodeID(UInt64(number))
    }
}

extension AdminAction.PathParameters {
    func node() throws(AdminAction.Rejection) -> NodeID { try AdminAction.nodeID(self["id"]) }
}
