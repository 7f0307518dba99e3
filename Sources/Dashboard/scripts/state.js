// Everything that the pages show. They are functions of this state, and are rendered again when it changes.

const state = {
    /** The page, the name of its item, and its parameters, from the URL's fragment. */
    location: null,
    /** The viewer's role, and the parts to which their token is limited. */
    access: null,
    /** The part that is shown to a viewer whose token is limited to parts. Such a token may not read the stream. */
    part: null,
    /** The reason why the viewer must enter a token. */
    tokenPrompt: null,
    message: null,

    isConnected: false,
    connectionError: null,
    lastMessageAt: null,
    /** Makes documents reload after the viewer's own changes. */
    ownChanges: 0,

    node: null,
    status: null,
    revision: null,
    /** The names of the upstreams without a usable backend. */
    downUpstreams: new Set(),
    /** The latest samples of `GET /v1/live`, oldest first, and their mean. */
    samples: [],
    live: null,
    /** The cluster's rates for each second and for each ten seconds, oldest first. */
    history: [],
    hour: [],
    /** The cluster's events, newest first. */
    events: [],

    chartRange: null,
    /** The position of the cursor in the charts, from 0 at the left to 1 at the right. */
    chartCursor: null,
};

const pageStates = new Map();

/** Returns the state of one part of the page, such as a table's order. It is dropped when the viewer leaves the page. */
function pageState(name) {
    if (!pageStates.has(name)) pageStates.set(name, { page: 0, isReversed: false });
    return pageStates.get(name);
}

function update(target, changes) {
    Object.assign(target, changes);
    scheduleRender();
}

const roles = ["read", "operate", "configure", "admin"];

/** Only decides what is offered. The node checks every request itself. */
const hasRole = role => roles.indexOf(state.access?.role) >= roles.indexOf(role);

const partParameter = () => (state.part ? url`&part=${state.part}` : "");

const nodeName = id => state.status.nodes.find(node => node.id === id)?.name ?? `node ${id}`;

const lastEventOf = prefix => state.events.find(event => event.kind.startsWith(prefix))?.sequence;

function askForToken(reason) {
    update(state, { tokenPrompt: reason });
}

/** A failure stays until it is dismissed. */
function showMessage(text, tone) {
    const message = { text, tone };
    update(state, { message });
    if (tone === "good") setTimeout(() => state.message === message && update(state, { message: null }), 4000);
}
