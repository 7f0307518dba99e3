// The small parts that several pages use.

function card(title, aside, ...content) {
    return h(
        "section.card",
        { "aria-label": title },
        h("div.card-head", h("h2", title), h("div.aside", aside)),
        content,
    );
}

const columns = (...cards) => h("div.columns", cards);

const tag = (text, tone = "") => h("span.tag", { class: tone }, text);

const tags = (texts, tone) =>
    h(
        "span.tags",
        texts.map(text => tag(text, tone)),
    );

/** A condition such as "up". Each tone also has its own shape, so that it does not depend on color. */
const condition = (text, tone) => h("span.condition", { class: tone }, text);

const commaSeparated = items => items.map((item, index) => [index > 0 && ", ", item]);

/** A link to an item's page, or plain text if the viewer may not see that page. */
const itemLink = (page, name) => name && (findPage(page) ? h("a", { href: linkTo(page, name) }, name) : name);

const pageLink = (page, text, parameters) => h("a", { href: linkTo(page, null, parameters) }, text);

const timestamp = time => h("time", { datetime: time, title: time }, formatTime(time));

/** A list of `[term, description]` pairs, without those that have no description. */
const facts = (className, pairs) =>
    h(
        "dl",
        { class: className },
        pairs.map(
            ([term, description]) =>
                !isAbsent(description) && description.length !== 0 && h("div", h("dt", term), h("dd", description)),
        ),
    );

const figures = pairs => h("section.card", { "aria-label": "Summary" }, facts("figures", pairs));

/** A horizontal bar. `start` and `length` are percentages. */
const bar = (start, length, tone) =>
    h(
        "svg.bar",
        { class: tone, "aria-hidden": "true" },
        h("rect.track", { width: "100%", height: "100%" }),
        h("rect", { x: `${start}%`, width: `${length}%`, height: "100%" }),
    );

const actionButton = (text, label, onclick) => h("button", { type: "button", "aria-label": label, onclick }, text);

/** Buttons of which one is pressed. `options` maps their texts to their values. */
const choice = (label, options, chosen, choose) =>
    h(
        "div.choice",
        { role: "group", "aria-label": label },
        Object.entries(options).map(([text, value]) =>
            h(
                "button",
                { type: "button", "aria-pressed": String(value === chosen), onclick: () => choose(value) },
                text,
            ),
        ),
    );

const showsOnlyProblems = () => state.location.parameters.problems === "true";

const problemsChoice = () =>
    state.live &&
    choice("Filter", { All: false, "With problems": true }, showsOnlyProblems(), problems =>
        setParameters({ problems }),
    );

const field = (label, name, attributes) =>
    h(
        "label",
        { class: name },
        h("span", label),
        h("input", { name, autocomplete: "off", autocapitalize: "none", spellcheck: "false", ...attributes }),
    );

/** Calls `submit` with the values of `fields` by name, and with the form's element. */
function form(label, fields, buttonText, submit) {
    const onsubmit = event => {
        event.preventDefault();
        submit(Object.fromEntries(new FormData(event.target)), event.target);
    };
    return h("form", { "aria-label": label, onsubmit }, fields, h("button.primary", { type: "submit" }, buttonText));
}

/** Shows the result of `useDocument` with `view`, or why there is none. */
const loaded = ({ data, error }, view) => [
    error && h("p.empty.bad", error),
    isAbsent(data) ? !error && h("p.empty", { "aria-busy": "true" }, "Loading…") : view(data),
];

const notFound = (noun, page) =>
    h("section.card", h("p.empty", `There is no such ${noun}. `, pageLink(page, "Show the list")));
