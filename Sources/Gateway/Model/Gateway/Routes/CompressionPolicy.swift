import HTTP

/// The response compression settings of a route.
package struct CompressionPolicy: Hashable, Sendable {
    /// The compression level of each content coding. Higher levels spend more CPU time for smaller bodies.
    package struct Levels: Hashable, Sendable {
        package var zstd: Int
        package var br: Int
        package var gzip: Int

        package init(zstd: Int = 3, br: Int = 4, gzip: Int = 5) {
            self.zstd = zstd
            self.br = br
            self.gzip = gzip
        }
    }

    /// The allowed content codings in order of preference. The order breaks ties between codings that the client
    /// accepts equally.
    package var encodings: [ContentCoding]
    /// The lowercase media types to compress. Each may contain one `*` wildcard.
    package var types: [String]
    /// The minimum body size to compress. Smaller bodies are sent uncompressed.
    package var minimumBytes: Int
    package var levels: Levels

    package init(
        encodings: [ContentCoding] = ContentCoding.allCases, types: [String] = CompressionPolicy.defaultTypes,
        minimumBytes: Int = CompressionPolicy.defaultMinimumBytes, levels: Levels = Levels()
    ) {
        self.encodings = encodings
        self.types = types
        self.minimumBytes = minimumBytes
        self.levels = levels
    }

    package static let defaultMinimumBytes = 1024

    package static let defaultTypes = [
        "text/*", "application/json", "application/javascript", "application/xml", "application/wasm",
        "application/*+json", "application/*+xml", "image/svg+xml",
    ]
}
