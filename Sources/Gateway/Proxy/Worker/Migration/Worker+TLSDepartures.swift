import Model
import Posix
import VirtualIPConnections

/// The special handling of TLS connections in moves and upgrades. They take their keys along, which exist only once
/// the handshake is complete.
extension Worker where E: ~Copyable {
    func canMigrateTLS(_ slot: ConnectionSlot) -> Bool {
        listeners.settings(of: clients[slot]).tlsServer != nil && engine.canExportTLS(slot)
            && isCertificateAdmitted(slot)
    }

    /// Treats the connection from now on as one that cannot migrate, if its TLS state has turned out to rule that out.
    func checkTLSMobility(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        guard client.pointee.isMigratableWithKeys, !engine.isAwaitingHandshake(slot) else { return }
        client.pointee.isMigratableWithKeys = canMigrateTLS(slot)
    }

    /// Makes a connection that is due to leave do so at the end of its handshake.
    mutating func awaitHandshakeToDepart(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        engine.reportHandshake(slot)
        client.pointee.state = .detectingProtocol
        if migration.departure?.isUpgrade == false, migration.departure?.endsStreams == true {
            awaitLastRequest(slot, client)
        }
    }

    /// Handles the first plaintext of a connection, which is empty if `awaitHandshakeToDepart` has asked for it early.
    /// Returns false if the connection stays and has to process the bytes.
    mutating func departAfterHandshake(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeRawBufferPointer
    ) -> Bool {
        if migration.isDeparting { checkTLSMobility(slot, client) }
        if isDueToDepart(slot, client) {
            engine.unread(slot, bytes)
            detachClient(slot, client)
            return true
        }
        if bytes.isEmpty { engine.receive(slot, limit: ReceiveBufferLayout.headCapacity) }
        return bytes.isEmpty
    }
}
