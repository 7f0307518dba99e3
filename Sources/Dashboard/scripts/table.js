// Tables with search, sorting and paging. Only one page of rows is rendered, however many items there are.

const rowsPerPage = 50;
const collator = new Intl.Collator("en", { numeric: true });

/** Returns the items whose `text` contains every word of `query`, ignoring case. `texts` keeps each item's text for the
    next keystroke. */
function search(items, query, text, texts = new WeakMap()) {
    const words = query.toLowerCase().split(/\s+/).filter(Boolean);
    if (!words.length) return items;
    return items.filter(item => {
        if (!texts.has(item)) texts.set(item, [text(item)].flat(2).filter(Boolean).join(" ").toLowerCase());
        return words.every(word => texts.get(item).includes(word));
    });
}

/** Sorts text in ascending and numbers in descending order, or the other way around if `isReversed`. */
function sortRows(rows, column, isReversed) {
    const compare = column.isNumber ? (a, b) => (b ?? -1) - (a ?? -1) : collator.compare;
    return rows
        .map(row => [column.sort(row), row])
        .sort(([a], [b]) => (isReversed ? compare(b, a) : compare(a, b)))
        .map(([, row]) => row);
}

/** Searches and sorts `items`. The result is reused while nothing changes, which matters with thousands of items. */
function selectRows(view, items, query, text, columns) {
    const column = columns.find(column => column.title === view.sortedBy);
    const inputs = [items, query, view.sortedBy, view.isReversed, column?.isNumber && state.live];
    if (view.inputs?.every((input, index) => input === inputs[index])) return view.rows;
    if (view.inputs?.[1] !== query) view.page = 0;
    const found = query ? search(items, query, text, (view.texts ??= new WeakMap())) : items;
    view.inputs = inputs;
    return (view.rows = column ? sortRows(found, column, view.isReversed) : found);
}

const numberColumn = (title, value, format = formatNumber, tone = "") => ({
    title,
    class: "number",
    isNumber: true,
    sort: value,
    cell: item =>
        h("span", { class: isAbsent(value(item)) ? "absent" : value(item) ? tone : "faint" }, format(value(item))),
});

const textColumn = (title, value, cell = value) => ({ title, sort: value, cell });

/** A column has a `title` and a `cell` function, and can be sorted if it has a `sort` function. The first column names
    the row. A table with a `text` function shows only the items that match the page's search. `details` may return
    content for an extra row below an item. */
function table({ name, items, key, columns, text, details, empty }) {
    const view = pageState(name);
    const query = text ? state.location.query : "";
    columns = columns.filter(Boolean);
    const rows = selectRows(view, items, query, text, columns);
    if (!rows.length) return h("p.empty", items.length ? `Nothing matches “${query}”.` : empty);
    view.page = Math.min(view.page, Math.ceil(rows.length / rowsPerPage) - 1);
    const first = view.page * rowsPerPage;
    const shown = rows.slice(first, first + rowsPerPage);
    return [
        h(
            "div.scroll",
            h(
                "table",
                { "aria-label": name, class: columns.length > 3 && "wide" },
                h(
                    "thead",
                    h(
                        "tr",
                        columns.map(column => tableHeading(view, column)),
                    ),
                ),
                h(
                    "tbody",
                    shown.flatMap(item => tableRows(item, key(item), columns, details?.(item))),
                ),
            ),
        ),
        rows.length > rowsPerPage && tablePager(view, name, first, first + shown.length, rows.length),
    ];
}

function tableRows(item, key, columns, details) {
    const cells = columns.map((column, index) =>
        h(
            index === 0 ? "th" : "td",
            { class: column.class, "data-title": column.title, scope: index === 0 && "row" },
            column.cell(item) || null,
        ),
    );
    return [
        h("tr", { key }, cells),
        details && h("tr.details", { key: `details ${key}` }, h("td", { colspan: columns.length }, details)),
    ];
}

function tableHeading(view, column) {
    const isSorted = view.sortedBy === column.title;
    const order = view.isReversed === Boolean(column.isNumber) ? "ascending" : "descending";
    const sort = () => update(view, { sortedBy: column.title, isReversed: isSorted && !view.isReversed, page: 0 });
    return h(
        "th",
        { scope: "col", class: column.class, "aria-sort": isSorted && order },
        column.sort ? h("button", { type: "button", onclick: sort }, column.title) : column.title,
    );
}

function tablePager(view, name, first, end, count) {
    const step = (label, by, isPossible) =>
        h(
            "button",
            {
                type: "button",
                "aria-label": `${label} page of ${name}`,
                "aria-disabled": !isPossible && "true",
                onclick: () => isPossible && update(view, { page: view.page + by }),
            },
            label,
        );
    const [from, to, total] = [first + 1, end, count].map(number => number.toLocaleString("en"));
    return h(
        "div.pager",
        h("span", `${from}–${to} of ${total}`),
        step("Previous", -1, first > 0),
        step("Next", 1, end < count),
    );
}
