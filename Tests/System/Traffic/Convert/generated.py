"""Random sets of rules, whose paths, hosts and networks overlap on purpose."""

import random

PREFIXES = ["/a", "/a/", "/ab", "/a/b", "/a/b/", "/b/", "/b/c.js", "/Shop", "/shop/"]
EXPRESSIONS = [r"\.js$", r"^/a/[a-z]+$", r"/b(/|$)", r"\.(css|js)", r"^/(ab|shop)", r"^/a/b"]
HOSTS = ["a.example.org", "b.example.org", "x.a.example.org"]
NETWORKS = ["10.1.0.0/16", "10.1.9.0/24", "10.1.9.7", "10.2.0.0/16"]
HINTS = f"""# hosts: {" ".join(HOSTS)} y.x.a.example.org
# paths: {" ".join(PREFIXES)} /a/b/c.js /shop/b/x.css
# header: X-Beta: 1
# header: X-Beta: 2
"""


def haproxy(seed):
    rng = random.Random(seed)

    def term():
        test = rng.choice(
            [
                f"path_beg {rng.choice(['', '', '-i '])}{' '.join(rng.sample(PREFIXES, rng.randint(1, 2)))}",
                f"path_beg {rng.choice(PREFIXES)}",
                f"path {rng.choice(PREFIXES)}",
                expression,
                f"hdr(host) -i {' '.join(rng.sample(HOSTS, rng.randint(1, 2)))}",
                f"hdr_end(host) -i .{rng.choice(['example.org', 'a.example.org'])}",
                f"method {' '.join(rng.sample(['GET', 'HEAD', 'POST', 'PUT'], 2))}",
                f"req.fhdr(X-Beta) {rng.choice(['1', '2', '-m found'])}",
                f"src {' '.join(rng.sample(NETWORKS, rng.randint(1, 2)))}",
                "dst_port 8080",
            ]
        )
        return f"{rng.choice(['', '', '!'])}{{ {test} }}"

    def condition():
        alternatives = [" ".join(term() for _ in range(rng.randint(1, 3))) for _ in range(rng.choice([1, 1, 2]))]
        return f"{rng.choice(['if'] * 5 + ['unless'])} {' || '.join(alternatives)}"

    def rules(count):
        actions = ["deny", "deny", "deny deny_status 404", "allow", "redirect location /there", "set-header X-Test-A b"]
        return [f"  http-request {rng.choice(actions)} {condition()}" for _ in range(count)]

    expression = f"path_reg {rng.choice(['', '-i '])}{rng.choice(EXPRESSIONS)}"
    lines = ["defaults", "  mode http", "frontend www", "  bind :80", "  bind :8080", *rules(rng.randint(0, 3))]
    lines += [f"  use_backend b{rng.randint(1, 3)} {condition()}" for _ in range(rng.randint(1, 4))]
    lines += ["  default_backend b1"] * rng.choice([0, 1, 1])
    for number in (1, 2, 3):
        lines += [f"backend b{number}", *rules(rng.choice([0, 0, 1])), f"  server s 127.0.0.1:900{number}"]
    return HINTS + "\n".join(lines) + "\n"


def nginx(seed):
    rng = random.Random(seed)

    def access():
        lines = [f"{rng.choice(['allow', 'deny'])} {network};" for network in rng.sample(NETWORKS, rng.randint(1, 3))]
        return " ".join(lines + rng.choice([[], ["deny all;"]])) if rng.random() < 0.3 else ""

    def content():
        proxy = f"proxy_pass http://127.0.0.1:900{rng.randint(1, 5)};"
        limit = f"limit_except {rng.choice(['GET', 'POST'])} {{ deny all; }} {proxy}"
        return f"{access()} {rng.choice([proxy] * 5 + [limit, 'deny all;', 'return 404;', 'return 302 /there;'])}"

    def locations(parent, count):
        candidates = [path for path in ["/", *PREFIXES] if path.startswith(parent) and path != parent]
        found = [f"location = {path} {{ {content()} }}" for path in candidates if rng.random() < 0.1]
        for path in rng.sample(candidates, min(count, len(candidates))):
            nested = locations(path, 1) if not parent and rng.random() < 0.25 else ""
            found.append(f"location {rng.choice(['', '', '^~ '])}{path} {{ {content()} {nested} }}")
        expressions = rng.sample(EXPRESSIONS, rng.randint(0, 2))
        found += [f"location {rng.choice(['~', '~*'])} {expression} {{ {content()} }}" for expression in expressions]
        return "\n    ".join(rng.sample(found, len(found)))

    names = rng.sample([*HOSTS, "*.example.org", "*.a.example.org", "*.x.a.example.org"], 6)
    servers = []
    for number in range(rng.randint(1, 3)):
        ports = " ".join(f"listen {port};" for port in rng.choice([[80], [80], [8080], [80, 8080]]))
        own = " ".join(names[number * 2 : number * 2 + rng.randint(1, 2)])
        body = f"{ports} server_name {own}; root /srv/empty; {access()}\n    {locations('', rng.randint(1, 4))}"
        servers.append(f"server {{\n    {body}\n}}\n")
    return HINTS + "".join(servers)
