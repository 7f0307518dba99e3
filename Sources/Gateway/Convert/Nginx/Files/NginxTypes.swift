/// Translates `types`, `default_type` and `charset`.
struct NginxTypes {
    let scope: NginxScope

    private static let binary = "application/octet-stream"
    private static let textTypes: [String: String] = [
        "html": "text/html", "htm": "text/html", "txt": "text/plain", "js": "application/javascript", "xml": "text/xml",
    ]
    /// The extensions that a browser would show or run with the gateway's built-in types.
    private static let activeExtensions: [String] = "html htm xhtml svg xml xsd xsl xslt js mjs pdf txt".words
    /// The extensions in nginx's own mime.types. The gateway knows those that are still in use on the web.
    private static let stockExtensions: Set<String> = Set(
        """
        3gp 3gpp 7z ai asf asx atom avi avif bin bmp cco crt css deb der dll dmg doc docx ear eot eps exe flv gif hqx htc
        htm html ico img iso jad jar jardiff jng jnlp jpeg jpg js json kar kml kmz m3u8 m4a m4v mid midi mml mng mov mp3
        mp4 mpeg mpg msi msm msp odg odp ods odt ogg pdb pdf pem pl pm png ppt pptx prc ps ra rar rpm rss rtf run sea
        shtml sit svg svgz swf tcl tif tiff tk ts txt war wasm wbmp webm webp wml wmlc wmv woff woff2 xhtml xls xlsx xml
        xpi xspf zip
        """.words)

    private var defaultType: String? { scope.last("default_type")?.used().value }

    private var mayServePages: Bool {
        guard scope.block.name == "location", let location = try? NginxLocation(parsing: scope) else { return true }
        let name = location.expression ?? location.path
        return location.matchesDirectories || name.contains("htm") || !name.contains(".")
    }

    /// The value of `files.types`.
    func members() -> Members {
        var types = listedTypes()
        if let line = scope.last("charset")?.used(), !line.value.lowercased().isOne(of: "utf-8 utf8") {
            let parameter = line.value == "off" ? "" : "; charset=\(line.value)"
            types.merge(Self.textTypes.mapValues { $0 + parameter }) { listed, _ in listed }
            types["css"] = types["css"] ?? "text/css"
        } else if scope.last("charset") == nil, mayServePages {
            // The gateway's own type names UTF-8, which would override the encoding that a page declares.
            types.merge(Self.textTypes.filter { $0.value == "text/html" }) { listed, _ in listed }
        }
        scope.last("source_charset")?.report("files are sent as they are, without recoding")
        if let defaultType, defaultType != Self.binary { types["*"] = defaultType }
        types.merge(defaultTypesByExtension()) { listed, _ in listed }
        return Members(types.sorted { $0.key < $1.key }.map { ($0.key, .text($0.value)) })
    }

    /// The gateway knows more extensions than nginx, and `*` does not cover those.
    private func defaultTypesByExtension() -> [String: String] {
        guard let line = scope.last("default_type") else { return [:] }
        let location = scope.blocks.last { $0.name == "location" }
        guard line.value != Self.binary || location?.all("default_type").isEmpty == false else { return [:] }
        let path = location?.arguments.last?.lowercased() ?? ""
        let ending = path.split(separator: "/", omittingEmptySubsequences: false).last ?? ""
        let words = ending.drop { $0 != "." }.split { !$0.isLetter && !$0.isNumber }.map(String.init)
        if words.isEmpty, !path.contains("well-known"), location?.value != "=" {
            line.report("files such as .gz, .md, .csv and .yaml keep their own types, unless `files.types` lists them")
        }
        let unknown = words.distinct.filter { !Self.stockExtensions.contains($0) }
        return Dictionary(uniqueKeysWithValues: unknown.map { ($0, line.value) })
    }

    /// nginx chooses the type of a `return` by the extension of the path too.
    func typeOfResponse(to path: String) -> String? {
        let suffix = path.baseName.split(separator: ".").dropFirst().last.map(String.init) ?? ""
        let stock = Self.textTypes[suffix] ?? ["json": "application/json", "css": "text/css"][suffix]
        return listedTypes()[suffix] ?? stock ?? defaultType
    }

    func reportCharsetOfBackends() {
        guard let line = scope.last("charset"), line.value != "off" else { return }
        line.report("it is not added to the Content-Type of backends, which have to name their charset themselves")
    }

    private func listedTypes() -> [String: String] {
        let blocks = scope.all(["types"])
        var types: [String: String] = [:]
        for block in blocks {
            for entry in block.used().children {
                let suffixes = entry.arguments.map { $0.lowercased() }.filter { suffix in
                    !suffix.contains(".") && !(Self.isFullList(block) && Self.stockExtensions.contains(suffix))
                }
                entry.drop("the gateway has its own content types")
                entry.followsItsBlock = suffixes.isEmpty
                for suffix in suffixes { types[suffix] = entry.used().name }
            }
        }
        if let first = blocks.first, replacesStockTypes {
            first.report("images, media and other known files that it omits keep their types; see `files.types`")
            for suffix in Self.activeExtensions where types[suffix] == nil {
                types[suffix] = defaultType ?? Self.binary
            }
        }
        return types
    }

    /// Within a server, a list replaces the inherited one, unless that is included again beside it.
    private var replacesStockTypes: Bool {
        guard let owner = scope.blocks.dropFirst().last(where: { !$0.all("types").isEmpty }) else { return false }
        return !owner.all("types").contains(where: Self.isFullList)
            && !owner.all("include").contains { $0.value.baseName == "mime.types" }
    }

    private static func isFullList(_ block: Directive) -> Bool {
        block.line.file.baseName == "mime.types" || block.children.count > 40
    }
}
