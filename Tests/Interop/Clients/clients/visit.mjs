// What visit.py does, by fetch() and by http.request() with an agent that keeps connections, and an upgrade:
// visit.mjs URL, visit.mjs URL upgrade; and by one connection of HTTP/2: visit.mjs URL http2
import { randomBytes } from "node:crypto";
import http from "node:http";
import http2 from "node:http2";

const [url, task] = process.argv.slice(2);
const target = "/target//a%2Fb;c?d=//e";
const agent = new http.Agent({ keepAlive: true });

function ask(method, path, body) {
    return new Promise((resolve, reject) => {
        const request = http.request(url + path, { method, agent }, (response) => {
            const parts = [];
            response.on("data", (part) => parts.push(part));
            response.on("end", () => resolve([response.statusCode, Buffer.concat(parts)]));
            response.on("error", reject);
        });
        request.on("error", reject);
        // Written in two steps, it has no length.
        if (body?.length > 1000) request.write(body.subarray(0, 1000));
        request.end(body?.length > 1000 ? body.subarray(1000) : body);
    });
}

function streamed(session) {
    return (method, path, body) =>
        new Promise((resolve, reject) => {
            const stream = session.request({ ":method": method, ":path": path });
            const parts = [];
            let status;
            stream.on("response", (headers) => (status = headers[":status"]));
            stream.on("data", (part) => parts.push(part));
            stream.on("end", () => resolve([status, Buffer.concat(parts)]));
            stream.on("error", reject);
            stream.end(body);
        });
}

async function fetched(method, path, body) {
    const response = await fetch(url + path, { method, body });
    return [response.status, Buffer.from(await response.arrayBuffer())];
}

function expect(holds, what) {
    if (!holds) throw new Error(what);
}

async function visit(ask, name) {
    for (const [number, size] of [...Array(60).fill(9), 2_000_000].entries()) {
        const body = randomBytes(size);
        const [stored] = await ask("PUT", `/${name}-${number}`, body);
        expect(stored >= 200 && stored < 300, `upload ${number}: ${stored}`);
        const [status, content] = await ask("GET", `/${name}-${number}`);
        expect(status === 200 && content.equals(body), `download ${number}: ${status}, ${content.length} bytes`);
    }
    const [, found] = await ask("GET", target);
    expect(found.toString() === target, `target: ${found}`);
}

function upgrade() {
    return new Promise((resolve, reject) => {
        const headers = { Connection: "Upgrade", Upgrade: "repeat" };
        const request = http.request(url, { method: "POST", headers: { ...headers, "Content-Length": 0 } });
        request.on("error", reject);
        request.on("response", (response) => reject(new Error(`no upgrade: ${response.statusCode}`)));
        request.on("upgrade", (response, socket, head) => {
            let content = head.toString();
            socket.on("data", (part) => (content += part));
            socket.on("end", () => (content === "again" ? resolve() : reject(new Error(`through the tunnel: ${content}`))));
            socket.end("again");
        });
        request.end();
    });
}

if (task === "upgrade") {
    await upgrade();
} else if (task === "http2") {
    const session = http2.connect(url);
    await Promise.all([1, 2, 3].map((number) => visit(streamed(session), `streams-${number}`)));
    session.close();
} else {
    await visit(ask, "node");
    await visit(fetched, "fetch");
}
agent.destroy();
