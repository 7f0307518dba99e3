import Model
import Posix

extension KubernetesBackendKey: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let upstream = try reader.readString("upstream name", limit: GatewayLimits.nameBytes)
        let offset = reader.offset
        let text = try reader.readString("Kubernetes Service", limit: GatewayLimits.nameBytes)
        guard let service = KubernetesServicePort(text) else {
            throw .invalid(label: "Kubernetes Service", offset: offset)
        }
        self.init(upstream: upstream, service: service)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(upstream)
        writer.write(service.description)
    }
}

extension KubernetesEndpointsChange.Update: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        added = try reader.readList("new endpoints", limit: KubernetesEndpoints.Limit.perUpstream)
        removed = try reader.readList("removed endpoints", limit: KubernetesEndpoints.Limit.perUpstream)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(list: added)
        writer.write(list: removed)
    }
}

extension KubernetesEndpointsChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        forgotten = try reader.readList("removed Services", limit: GatewayLimits.kubernetesServices)
        updates = try reader.readList("Services", limit: GatewayLimits.kubernetesServices)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: forgotten)
        writer.write(list: updates)
        writer.write(at)
    }
}

/// A snapshot holds the endpoints as the updates that create them.
extension KubernetesEndpoints: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        let updates: [KubernetesEndpointsChange.Update] = try reader.readList(
            "Services", limit: GatewayLimits.kubernetesServices)
        for update in updates { _ = apply(update) }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: keys.sorted().map { KubernetesEndpointsChange.Update($0, added: self[$0]?.ascending ?? []) })
    }
}
