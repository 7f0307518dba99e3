// What store.py does, and an upgrade to a protocol that repeats what it gets. Its idle connections end so soon that the
// gateway sends requests into the end of some.
import http from "node:http";

const files = new Map();

const server = http.createServer((request, response) => {
    if (request.url.startsWith("/target")) return response.end(request.url);
    if (request.method !== "PUT") {
        const content = files.get(request.url);
        response.writeHead(content ? 200 : 404);
        return response.end(content);
    }
    const parts = [];
    request.on("data", (part) => parts.push(part));
    request.on("end", () => {
        files.set(request.url, Buffer.concat(parts));
        response.writeHead(201);
        response.end();
    });
});
server.on("upgrade", (request, socket, head) => {
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: repeat\r\n\r\n");
    socket.write(head);
    socket.pipe(socket);
});
server.keepAliveTimeout = 5;
server.listen(Number(process.argv[2]), "127.0.0.1");
