/// A proxy whose files are not converted.
enum OtherProgram: String {
    case caddy = "a Caddyfile"
    case traefik = "Traefik's configuration"
    case apache = "Apache's configuration"

    /// Recognises a line that only this program's files have.
    init?(words: [String]) {
        guard let first = words.first, words.last?.hasSuffix(";") == false else { return nil }
        switch first {
        case "reverse_proxy", "file_server", "php_fastcgi": self = .caddy
        case "<VirtualHost", "<IfModule", "ServerRoot", "ProxyPass", "RewriteEngine": self = .apache
        case "entryPoints:", "routers:", "middlewares:", "traefik:": self = .traefik
        case _ where first.hasPrefix("[entryPoints") || first.hasPrefix("[http.routers"): self = .traefik
        default: return nil
        }
    }
}
