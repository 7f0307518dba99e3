// Browsers run a module only if it is served with a JavaScript content type.
const heading = document.querySelector("h1");

async function show() {
  const path = location.pathname;
  heading.textContent = "";
  heading.textContent = path === "/" ? "Home" : (await (await fetch(`/api${path}`)).json()).name;
}

document.querySelector("a").addEventListener("click", (event) => {
  event.preventDefault();
  history.pushState(null, "", event.target.href);
  show();
});
show();
