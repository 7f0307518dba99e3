import HTTP
import Posix

extension Admission {
    /// Collects what a request in flight has kept anyway. Returns nil for a WebSocket that migrated without its admission.
    init?(
        of request: UnsafeMutablePointer<Request>, on connection: UnsafeMutablePointer<ClientConnection>,
        _ tcpConnections: borrowing TCPConnectionTable
    ) {
        if connection.pointee.isContinuedWebSocket {
            let bytes: [UInt8] = Array(tcpConnections[request.pointee.client].pointee.admission)
            guard let carried = try? Admission(decoding: bytes) else { return nil }
            self = carried
            listener = connection.pointee.listenerNameHash
            return
        }
        self = Admission(listener: connection.pointee.listenerNameHash, client: request.pointee.clientAddress)
        guard let plan = request.pointee.plan else { return }
        route = StableHash.hash(plan.pointee.label)
        area = plan.pointee.areaHash
        if !plan.pointee.matchesBeyondPath { head = request.pointee.history.minimalHead ?? [] }
        credential = request.pointee.steps.authentication.credential
    }
}

extension Admission.Handshake {
    init?(_ tls: UnsafeMutablePointer<TLSConnectionState>?, of request: UnsafeMutablePointer<Request>) {
        guard let tls else { return nil }
        self.init(
            certificate: Array(tls.pointee.identityInForce), serverName: tls.pointee.admission?.serverName,
            host: Array(request.pointee.history.requestedHost))
    }
}

extension AuthenticationState {
    fileprivate var credential: Admission.Credential {
        guard let consumer else { return .anonymous }
        let name: String = String(decoding: consumer.pointee.name, as: UTF8.self)
        guard let token = token?.takeUnretainedValue() else {
            return key.map { key in .key(consumer: name, key) } ?? .password(consumer: name, hashID: passwordHashID)
        }
        let identity: Admission.Identity = Admission.Identity(name: name, groups: token.groups)
        if let session = token.session {
            return .session(identity, signOutSerial: session.signOutSerial, sealerID: session.sealerID)
        }
        guard let verification = token.verification else { return .asserted(identity, nil) }
        return .asserted(identity, Admission.Token(text: Array(token.text), verification: verification))
    }
}
