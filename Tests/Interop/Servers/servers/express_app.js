// An Express application behind a proxy, with the default settings of its router.
const app = require("express")();
app.set("trust proxy", true);

const protectedHandler = (request, response) => response.set("X-Handler", "protected").status(204).end();
app.use("/admin", protectedHandler);
app.delete(/.*/, protectedHandler);
app.purge(/.*/, protectedHandler);
app.use((request, response) => {
  if (request.hostname.toLowerCase() === "admin.test") return protectedHandler(request, response);
  response.set({ "X-Handler": "open", "X-Target": request.originalUrl }).status(204).end();
});
app.listen(process.env.PORT, "127.0.0.1");
