// Requests to the admin API of the node that served the page.

const tokenKey = "gwnode-token";
const retryDelayMs = 1000;

const pause = milliseconds => new Promise(resolve => setTimeout(resolve, milliseconds));

/** Like a template literal, but escapes the values as segments of a path or as parameters. */
const url = (texts, ...values) => String.raw({ raw: texts }, ...values.map(encodeURIComponent));

/** Throws an error with the node's explanation unless the request succeeds. `json` becomes the body. */
async function request(path, { json, ...options } = {}) {
    const headers = {};
    const token = sessionStorage.getItem(tokenKey);
    if (token) headers.Authorization = "Bearer " + token;
    if (json) headers["Content-Type"] = "application/json";
    const response = await fetch(path, { ...options, headers, body: json && JSON.stringify(json), cache: "no-store" });
    if (response.ok) return response;
    const problem = await response.json().catch(() => ({}));
    if (response.status === 401)
        askForToken(token ? "The node does not accept this token." : "This node needs a token.");
    throw new Error(
        [problem.detail ?? `the node responded with ${response.status}`, problem.right].filter(Boolean).join("; "),
    );
}

/** The browser's own errors say no more than that the node does not answer. */
const isFromNode = error => error.name === "Error";

const errorText = error => (isFromNode(error) ? error.message : "The node does not answer.");

const requestJSON = async (path, options) => (await request(path, options)).json();

const documents = new Map();

/** Returns `{ data }`, `{ error }`, or neither while the document loads. It is fetched again when `version` changes,
    and the earlier data is returned until then. Only the latest document for each `name` is kept. */
function useDocument(name, path, version, read = response => response.json()) {
    if (documents.get(name)?.path !== path) documents.set(name, { path });
    const entry = documents.get(name);
    const wanted = `${state.node?.startedAt} ${version}`;
    const isDue = (entry.version !== wanted || entry.error) && Date.now() >= (entry.notBefore ?? 0);
    if (isDue && !entry.isLoading) {
        const startedAt = Date.now();
        Object.assign(entry, { version: wanted, isLoading: true });
        request(path)
            .then(read)
            .then(
                data => Object.assign(entry, { data, error: null }),
                error => Object.assign(entry, { error: errorText(error) }),
            )
            .finally(() => {
                entry.isLoading = false;
                // A large document keeps the node's admin thread busy, so leave it time for other clients.
                entry.notBefore = Date.now() + (Date.now() - startedAt) + (entry.error ? retryDelayMs : 0);
                scheduleRender();
            });
    }
    return entry;
}

/** The node gives up earlier, so this ends only a request to a node that hangs. */
const changeTimeoutMs = 40_000;

let isChanging = false;

/** Sends a change and reports its result. Returns the response's document, or undefined if the change failed. A click
    is ignored while another change is under way, so that a double click does not make two. */
async function change(description, method, path, json) {
    if (isChanging) return;
    isChanging = true;
    try {
        const result = await requestJSON(path, { method, json, signal: AbortSignal.timeout(changeTimeoutMs) });
        showMessage(`${description}: done`, "good");
        return result;
    } catch (error) {
        const reason = isFromNode(error) ? error.message : "the node did not answer; the change may still take effect";
        showMessage(`${description}: ${reason}`, "bad");
    } finally {
        isChanging = false;
        state.ownChanges++;
    }
}

/** Like `change`, but lets the node review the change first. Asks if it is harmful, or if there is a `question`. */
async function reviewedChange(description, method, path, json, question) {
    if (isChanging) return;
    isChanging = true;
    const options = { method, json, signal: AbortSignal.timeout(changeTimeoutMs) };
    // The node refuses even the dry run of a dangerous change without `confirm`. If the review fails for another
    // reason, the strict change reports why.
    const { review } = await requestJSON(`${path}?validate=only&confirm=true`, options).catch(() => ({}));
    isChanging = false;
    const warnings = (review?.harms ?? []).map(harm => `Warning: ${harm}.`);
    const isHarmful = warnings.length > 0;
    if ((isHarmful || question) && !confirm([...warnings, question ?? `${description}?`].join("\n\n"))) return;
    return change(description, method, `${path}?${isHarmful ? "confirm" : "strict"}=true`, json);
}
