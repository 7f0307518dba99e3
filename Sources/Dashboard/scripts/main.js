// Starts the dashboard, and renders it at most once for each frame.

let isRenderScheduled = false;

function scheduleRender() {
    // A hidden tab gets no frames, but its title should still show the cluster's health.
    const title = documentTitle();
    if (document.title !== title) document.title = title;
    if (isRenderScheduled) return;
    isRenderScheduled = true;
    requestAnimationFrame(render);
}

function render() {
    isRenderScheduled = false;
    const focused = document.activeElement;
    patchChildren(document.body, shell());
    // An element loses the focus when its row moves.
    if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true });
    // Browsers honor this attribute only while the page loads.
    if (document.activeElement === document.body) document.querySelector("[autofocus]")?.focus();
}

addEventListener("hashchange", () => {
    pageStates.clear();
    update(state, { location: readLocation(), chartCursor: null });
    render();
    scrollTo(0, 0);
    focusHeading();
});

addEventListener("keydown", event => {
    const box = document.querySelector("input.search");
    if (event.key !== "/" || event.ctrlKey || event.metaKey || !box || event.target.matches("input, select")) return;
    event.preventDefault();
    box.select();
    box.focus();
});

update(state, { location: readLocation() });
// Polling is driven by rendering, which must go on while no samples arrive.
setInterval(() => (state.part || state.location.page === "requests") && scheduleRender(), 500);
stayConnected();
