import Configuration
import HTTP
import Model
import Raft
import State

extension ParsedAdminOperation {
    static func addRequest(_ request: AdminRequest, of node: NodeID) throws(Rejection) -> MemberChangeCommand.Request {
        let document = try decodeBody(
            NewMemberDocument.self, in: request,
            example: #"{"name": "gw4", "raft": "10.0.0.4:8101", "admin": "10.0.0.4:8091", "votes": true}"#)
        guard Schema<String>.isName(document.name) else {
            throw rejection(
                400, "invalid name", "use 1 to 64 letters, digits, `-`, `_` or `.`, the first a letter or digit")
        }
        guard let raft = HostPort(parsing: document.raft), let admin = AdminAddress(parsing: document.admin),
            admin != .tcp(raft)
        else {
            throw rejection(400, "invalid raft or admin address", "use two different addresses such as 10.0.0.4:8101")
        }
        let record = MemberRecord(
            id: node, name: document.name, raft: raft.description, admin: admin.description, version: "")
        return .add(record, votes: document.votes)
    }

    static func drain(_ request: AdminRequest, of node: NodeID) throws(Rejection) -> ParsedAdminOperation {
        if request.query["wait"] == nil { return .changeMember(.drainWithoutTimeout(node)) }
        return .changeMember(try isTrue("wait", in: request) ? .drainWithoutTimeout(node) : .drain(node))
    }

    static func isTrue(_ parameter: String, in request: AdminRequest) throws(Rejection) -> Bool {
        guard [nil, "true", "false"].contains(request.query[parameter]) else {
            throw rejection(400, "invalid parameter \(parameter)", "use true or false, or omit it")
        }
        return request.query[parameter] == "true"
    }

    static func transferTarget(_ request: AdminRequest) throws(Rejection) -> NodeID? {
        if request.body.isEmpty { return nil }
        let example = "{\"to\": 2} with the id of a node, or an empty body for the most up-to-date voter"
        guard let number = try decodeBody(LeadershipMoveDocument.self, in: request, example: example).to else {
            return nil
        }
        return try nodeID("\(number)")
    }

    fileprivate static func nodeID(_ text: String) throws(Rejection) -> NodeID {
        guard let number = Int(text), NodeConfiguration.nodeIDRange.contains(number) else {
            throw rejection(
                400, "invalid node id", "use a number from 1 to \(NodeConfiguration.nodeIDRange.upperBound)")
        }
        return NodeID(UInt64(number))
    }
}

extension ParsedAdminOperation.PathParameters {
    func node() throws(ParsedAdminOperation.Rejection) -> NodeID { try ParsedAdminOperation.nodeID(self["id"]) }
}
