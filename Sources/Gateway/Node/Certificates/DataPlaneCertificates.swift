import Model
import Posix
import Proxy
import State
import TLS

/// Keeps the certificates of the listeners and of the connections to backends current, whether they come from files or
/// from the cluster, and has them checked after each change. Confined to the control thread.
final class DataPlaneCertificates {
    private let isWitness: Bool
    private let listeners: ListenerTLSController
    private let upstreams = UpstreamTLSController()
    private var acme: ACMECertificateStore
    private var monitor: CertificateMonitor

    /// - Parameter publish: Receives the listeners' settings whenever they change.
    init(_ node: NodeConfiguration, _ dataPlane: DataPlaneState, publish: @escaping (ListenerSettingsMap) -> Void) {
        isWitness = node.isWitness
        listeners = ListenerTLSController(node: node, publish: publish)
        acme = ACMECertificateStore(dataDirectory: node.dataDirectory, listeners.acmeTable)
        monitor = CertificateMonitor(node, dataPlane)
    }

    var upstreamContexts: UpstreamTLSClientTable { upstreams.tlsContexts }

    /// Applies the cluster's certificates and session ticket keys.
    func adopt(_ served: ClusterState, _ keyring: EncryptionKeyring) {
        if listeners.adopt(served.secrets, keyring) { check() }
        if acme.update(served.certificates, keyring) {
            listeners.adoptACMEChange(unusableNames: acme.unusableNames)
        }
        listeners.adopt(served.ticketKeys)
    }

    /// A witness serves nobody, so it needs none of the files that a configuration names.
    func adoptUpstreams(of configuration: GatewayConfiguration) {
        if !isWitness { upstreams.adopt(configuration) }
    }

    func adoptListeners(of configuration: GatewayConfiguration) {
        if !isWitness { listeners.adopt(configuration) }
        check()
    }

    /// Reloads the files that have changed. Returns true if `upstreamContexts` has changed.
    func refresh() -> Bool {
        listeners.updateRedirectsIfDue()
        let (listenersChanged, upstreamsChanged) = (listeners.refresh(), upstreams.refresh())
        if monitor.reloadAndTestIfDue() || listenersChanged || upstreamsChanged { check() }
        return upstreamsChanged
    }

    /// Reloads all files, whether or not they have changed.
    func reload(acceptsRegressions: Bool) {
        listeners.reload(acceptsRegressions: acceptsRegressions)
        upstreams.reload(acceptsRegressions: acceptsRegressions)
        check()
    }

    private func check() { monitor.checkCertificates(of: listeners, upstreams) }
}
