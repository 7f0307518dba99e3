/// The keys of `files` that do not depend on which file is served.
struct NginxFileOptions {
    let scope: NginxScope
    let server: NginxServer

    /// nginx follows links, and sends precompressed files only if it is told to.
    func members(for root: NginxRoot) -> Members {
        server.draft.setup.allowFiles(below: root.directory)
        let isPrecompressed = ["gzip_static", "brotli_static", "zstd_static"].map { scope.isOn($0) }.contains(true)
        if let line = scope.last("gzip_static"), line.value == "always" {
            line.report("a .gz file is sent only if the uncompressed file lies beside it")
        }
        return [
            "root": .text(root.directory),
            "followLinks": followsLinks(from: root) ? true : nil,
            "precompressed": isPrecompressed ? nil : false,
            "types": NginxTypes(scope: scope).members().unlessEmpty,
        ]
    }

    /// Listings may be all that a server without an application is for.
    func accountForListings() {
        guard let line = scope.last("autoindex")?.used(), line.value == "on" else { return }
        if server.hasBackends || scope.last("index") != nil {
            line.report("directories are not listed, so one without an index is treated as missing")
        } else {
            line.fail("the gateway lists no directories; generate index pages, or keep nginx as a backend")
        }
    }

    private func followsLinks(from root: NginxRoot) -> Bool {
        if scope.isOn("disable_symlinks") {
            scope.last("disable_symlinks")?.report("relative links within the root are followed, and no others")
            return false
        }
        if !["/srv/", "/var/www/", "/usr/share/nginx/"].contains(where: (root.directory + "/").hasPrefix) {
            root.line.report("if it is or holds a symbolic link to another directory, add that to `fileRoots`")
        }
        return true
    }
}
