"use strict";
(() => {
  const byId = id => document.getElementById(id);
  const state = {
    node: null, status: null, live: null, history: [], events: [], revision: null, revisions: [],
    consumers: [], consumersSequence: null, selected: null, pending: new Set(), connected: false, lastMessageAt: 0, disconnectedAt: 0, lastEvent: null,
  };
  const limits = { maxPoints: 300, maxEvents: 400, idleTimeoutMs: 4000, retryDelayMs: 1000 };

  // ---- DOM helpers ----

  function make(tag, className, text) {
    const element = document.createElement(tag);
    if (className) element.className = className;
    if (text !== undefined) element.textContent = text;
    return element;
  }
  /** Sets the text only if it changed, so that the focus and the text selection are preserved. */
  function setText(element, text) { if (element.textContent !== text) element.textContent = text; }
  function setClass(element, name) { if (element.className !== name) element.className = name; }
  /** Reconciles the children of `parent` with `items`, by key and in order. `create` builds a missing child, and
      `update` refreshes every child. */
  function syncChildren(parent, items, key, create, update) {
    const existing = new Map([...parent.children].filter(c => c.dataset.key).map(c => [c.dataset.key, c]));
    let cursor = parent.firstElementChild;
    for (const item of items) {
      const name = String(key(item));
      let child = existing.get(name);
      existing.delete(name);
      if (!child) {
        child = create(item);
        child.dataset.key = name;
      }
      if (child !== cursor) parent.insertBefore(child, cursor); else cursor = cursor.nextElementSibling;
      update(child, item);
    }
    for (const child of existing.values()) child.remove();
  }

  // ---- Formatting ----

  function formatNumber(value) {
    if (Number.isInteger(value) && value < 10000) return String(value);
    if (value < 10) return value.toFixed(value < 1 ? 2 : 1);
    if (value < 10000) return String(Math.round(value));
    return value < 1e6 ? Number((value / 1e3).toPrecision(3)) + "k" : Number((value / 1e6).toPrecision(3)) + "M";
  }
  function formatMilliseconds(value) {
    if (value === null || value === undefined) return "–";
    if (value >= 1000) return (value / 1000).toFixed(1) + " s";
    const text = value < 10 ? value.toFixed(2) : value < 100 ? value.toFixed(1) : value.toFixed(0);
    return (Number.isInteger(value) ? value : text) + " ms";
  }
  const formatByteRate = value => {
    const units = ["B/s", "kB/s", "MB/s", "GB/s"];
    let unit = 0;
    while (value >= 1000 && unit < 3) { value /= 1000; unit++; }
    return (value < 10 && unit ? value.toFixed(1) : Math.round(value)) + " " + units[unit];
  };
  const formatTime = time => new Date(time).toLocaleTimeString([], { hour12: false });
  const nodeName = id => state.status?.nodes.find(n => n.id === id)?.name ?? "node " + id;
  /** Replaces the node IDs in an event's text with node names. */
  const withNodeNames = text => text.replace(/\bnode (\d+)\b/g, (all, id) => nodeName(Number(id)));

  // ---- Admin API client ----

  let token = sessionStorage.getItem("gwnode-token");
  const headers = extra => token ? { ...extra, Authorization: "Bearer " + token } : extra;

  async function request(path, options = {}) {
    const response = await fetch(path, { ...options, headers: headers(options.headers ?? {}), cache: "no-store" });
    const mayNotWatch = response.status === 403 && token && path.startsWith("/v1/stream");
    if (response.status === 401 || mayNotWatch) askForToken(mayNotWatch ? "This token may not see the dashboard." : "This admin API needs a token.");
    if (!response.ok) {
      const problem = await response.json().catch(() => ({}));
      throw new Error(problem.detail ?? "the node responded with status " + response.status);
    }
    return response;
  }

  /** Hides what the client's role may not use. */
  async function loadRole() {
    const role = await request("/v1/access").then(response => response.json()).then(access => access.role, () => null);
    if (!role) return;
    document.body.dataset.role = role;
    state.consumersSequence = state.revision = null;
    render();
  }

  const hasRole = (...roles) => roles.includes(document.body.dataset.role);

  function askForToken(reason) {
    setText(byId("token").firstElementChild, reason);
    if (byId("token").hidden) {
      byId("token").hidden = false;
      byId("token-value").focus();
    }
  }

  /** Reads server-sent events with fetch, because EventSource can neither send a bearer token nor detect a stalled
      stream. */
  async function streamEvents() {
    for (;;) {
      const controller = new AbortController();
      const watchdog = setInterval(() => {
        if (state.connected && Date.now() - state.lastMessageAt > limits.idleTimeoutMs) controller.abort();
      }, 500);
      try {
        const after = state.lastEvent === null ? "" : "?after=" + state.lastEvent;
        const connectTimer = setTimeout(() => controller.abort(), limits.idleTimeoutMs);
        const response = await request("/v1/stream" + after, { signal: controller.signal });
        clearTimeout(connectTimer);
        const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
        let partial = "";
        for (;;) {
          const { done, value } = await reader.read();
          if (done) break;
          const messages = (partial + value).split("\n\n");
          partial = messages.pop();
          state.lastMessageAt = Date.now();
          for (const message of messages) handleMessage(message);
          render();
        }
      } catch (error) {
        controller.abort();
      }
      clearInterval(watchdog);
      if (state.connected || !state.disconnectedAt) state.disconnectedAt = Date.now();
      state.connected = false;
      renderConnection();
      await new Promise(resolve => setTimeout(resolve, limits.retryDelayMs));
    }
  }

  function handleMessage(message) {
    let kind = null, data = null;
    for (const line of message.split("\n")) {
      if (line.startsWith("event: ")) kind = line.slice(7);
      if (line.startsWith("data: ")) data = line.slice(6);
    }
    if (!kind || data === null) return;
    const payload = JSON.parse(data);
    switch (kind) {
      case "hello":
        state.node = payload;
        state.connected = true;
        state.disconnectedAt = 0;
        byId("token").hidden = true;
        loadRole();
        // The footer links cannot work with a token, because browsers do not send it when following a link.
        byId("links").hidden = token !== null;
        break;
      case "history": state.history = payload; break;
      case "status": state.status = payload; break;
      case "sample":
        state.live = payload;
        if (state.history.at(-1)?.at !== payload.at) state.history.push({ at: payload.at, rates: payload.total });
        if (state.history.length > limits.maxPoints) state.history.shift();
        break;
      case "event":
        if (state.lastEvent !== null && payload.sequence <= state.lastEvent) break;
        state.lastEvent = payload.sequence;
        state.events.unshift(payload);
        if (state.events.length > limits.maxEvents) state.events.pop();
        break;
    }
  }

  // ---- Header ----

  function renderHeader() {
    const status = state.status;
    setText(byId("cluster"), status.cluster);
    document.title = status.cluster + " – gwnode";
    const problems = status.problems ?? [], verdict = byId("verdict");
    const isBad = problems.some(p => p.severity === "outage"), isGood = !problems.some(p => p.severity !== "warning");
    setClass(verdict, "verdict " + (isBad ? "bad" : problems.length ? "warn" : "good"));
    setText(verdict, problems.length === 0 ? "healthy"
      : (isGood ? "healthy, " : "") + problems.length + (isGood ? " warning" : " problem") + (problems.length === 1 ? "" : "s"));
    byId("problems").hidden = problems.length === 0;
    syncChildren(byId("problems"), problems, p => p.subject, createProblem, updateProblem);
    const holdsAlone = id => status.nodes.some(node => node.id === id && node.holdsAloneSince);
    const holders = status.virtualAddresses.map(a =>
      a.address + " on " + (a.holder === null ? "no node" : nodeName(a.holder) + (holdsAlone(a.holder) ? " alone" : "")));
    setText(byId("addresses"), (holders.length ? "Virtual address " + holders.join(", ") + " · " : "") + "term " + status.term);
  }

  function createProblem() {
    const item = make("li"), what = make("strong"), effect = make("span"), command = make("code"), since = make("time");
    item.append(what, effect, command, since);
    item.parts = { what, effect, command, since };
    return item;
  }

  function updateProblem(item, problem) {
    const parts = item.parts;
    setClass(item, "problem " + problem.severity);
    setText(parts.what, problem.what);
    setText(parts.effect, problem.effect);
    setText(parts.command, problem.command ?? "");
    parts.command.hidden = !problem.command;
    parts.since.dateTime = problem.since;
    const startedAt = new Date(problem.since), isToday = startedAt.toDateString() === new Date().toDateString();
    setText(parts.since, "since " + (isToday ? "" : startedAt.toLocaleDateString([], { month: "short", day: "numeric" }) + " ") + formatTime(startedAt));
  }

  function renderConnection() {
    const line = byId("connection"), notice = byId("notice");
    document.body.classList.toggle("stale", !state.connected && state.status !== null);
    if (state.connected) {
      setClass(line, "connection live");
      setText(line, "live from " + state.node.name + " · " + formatTime(state.lastMessageAt));
      notice.hidden = true;
      setText(byId("version"), state.node.name + ", gwnode " + state.node.version);
      return;
    }
    setClass(line, "connection lost");
    // The last known health may be out of date, so it is shown as unknown.
    setClass(byId("verdict"), "verdict bad");
    setText(byId("verdict"), state.status ? "unknown" : "");
    const name = state.node?.name ?? location.host;
    if (!byId("token").hidden) return setText(line, name + " requires a token");
    setText(line, "no response from " + name + (state.lastMessageAt ? " since " + formatTime(state.lastMessageAt) : ""));
    if (!state.node || !state.status) return;
    if (!notice.hidden) return;
    notice.hidden = false;
    notice.replaceChildren();
    const first = make("p");
    first.append(make("strong", "", name + " does not answer."),
      " This page shows the last known state and retries every second.");
    notice.append(first);
    const others = state.status.nodes.filter(n => n.id !== state.node.id);
    if (others.length) {
      const second = make("p", "", "This page can only connect to the node that served it. The other nodes serve the same page: ");
      others.forEach((node, index) => {
        const link = make("a", "", node.name);
        link.href = location.protocol + "//" + node.admin + "/";
        second.append(index ? ", " : "", link);
      });
      second.append(". An admin address on loopback is only reachable from its own machine.");
      notice.append(second);
    }
  }

  // ---- Plots ----

  const plots = {};
  function definePlot(id, title, series, format, parts) {
    const container = byId(id), caption = make("figcaption"), canvas = make("div", "canvas");
    const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    svg.setAttribute("viewBox", "0 0 300 100");
    svg.setAttribute("preserveAspectRatio", "none");
    svg.setAttribute("role", "img");
    const addShape = (tag, name) => {
      const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
      element.setAttribute("class", name);
      svg.append(element);
      return element;
    };
    for (const y of [1, 50, 99]) {
      const line = addShape("line", "grid");
      for (const [name, value] of [["x1", 0], ["x2", 300], ["y1", y], ["y2", y]]) line.setAttribute(name, value);
    }
    const lines = series.map(s => ({ area: s.area ? addShape("path", "area " + s.name) : null, line: addShape("path", "line " + s.name) }));
    const cross = addShape("line", "cross");
    cross.setAttribute("y1", 0);
    cross.setAttribute("y2", 100);
    const top = make("span", "top"), middle = make("span", "middle");
    canvas.append(svg, top, middle);
    const scale = make("div", "scale"), from = make("span"), to = make("span", "", "now");
    scale.append(from, to);
    caption.append(make("h2", "", title));
    const texts = parts.map(([className]) => caption.appendChild(make("span", className)));
    container.append(caption, canvas, scale);
    const plot = { series, format, parts, svg, lines, cross, top, middle, from, to, texts, pointerX: null, title, labeledAt: 0 };
    svg.addEventListener("pointermove", event => {
      const box = svg.getBoundingClientRect();
      plot.pointerX = Math.min(1, Math.max(0, (event.clientX - box.left) / box.width));
      drawPlot(plot);
    });
    svg.addEventListener("pointerleave", () => { plot.pointerX = null; drawPlot(plot); });
    plots[id] = plot;
  }

  function roundUp(value) {
    if (value <= 0) return 1;
    const power = 10 ** Math.floor(Math.log10(value));
    return power * [1, 2, 4, 6, 8, 10].find(step => step * power >= value * 1.02);
  }

  function drawPlot(plot) {
    const points = state.history, count = limits.maxPoints;
    if (!points.length) return;
    const values = plot.series.map(s => points.map(p => s.value(p.rates)));
    const limit = roundUp(Math.max(plot.series[0].minScale ?? 0, ...values.flat().filter(v => v !== null)));
    // The newest sample is at the right edge. Samples without a value leave a gap in the line.
    const end = Date.parse(points.at(-1).at);
    const span = Math.max(60, Math.min(count, (end - Date.parse(points[0].at)) / 1000));
    const x = point => 300 - (end - Date.parse(point.at)) / 1000 / span * 300;
    const y = value => 99 - value / limit * 98;
    plot.series.forEach((series, index) => {
      let line = "", area = "", lastX = null;
      points.forEach((point, at) => {
        const value = values[index][at];
        if (value === null) { if (lastX !== null) area += `L${lastX},99Z`; lastX = null; return; }
        const position = `${x(point).toFixed(1)},${y(value).toFixed(1)}`;
        const startsSegment = lastX === null;
        line += (startsSegment ? "M" : "L") + position;
        area += startsSegment ? `M${x(point).toFixed(1)},99L${position}` : "L" + position;
        lastX = x(point).toFixed(1);
      });
      if (lastX !== null) area += `L${lastX},99Z`;
      plot.lines[index].line.setAttribute("d", line);
      plot.lines[index].area?.setAttribute("d", area);
    });
    setText(plot.top, plot.format(limit));
    setText(plot.middle, plot.format(limit / 2));
    let selected = points.length - 1;
    if (plot.pointerX !== null) {
      points.forEach((point, at) => { if (Math.abs(x(point) - plot.pointerX * 300) < Math.abs(x(points[selected]) - plot.pointerX * 300)) selected = at; });
      for (const name of ["x1", "x2"]) plot.cross.setAttribute(name, x(points[selected]).toFixed(1));
    }
    plot.cross.setAttribute("visibility", plot.pointerX === null ? "hidden" : "visible");
    plot.parts.forEach(([, text], index) => setText(plot.texts[index], text(points[selected].rates)));
    setText(plot.from, span >= 120 ? Math.round(span / 60) + " min ago" : Math.round(span) + " s ago");
    setText(plot.to, plot.pointerX === null ? "now" : formatTime(points[selected].at));
    if (Date.now() - plot.labeledAt > 10000) {
      plot.labeledAt = Date.now();
      plot.svg.setAttribute("aria-label", plot.title + ": " + plot.parts.map(([, text]) => text(points.at(-1).rates)).join(", "));
    }
  }

  const errorPercent = rates => rates.requestsPerSecond > 0 ? rates.errorsPerSecond / rates.requestsPerSecond * 100 : 0;
  definePlot("plot-rate", "Requests", [{ name: "rate", value: r => r.requestsPerSecond, area: true, minScale: 8 }], formatNumber, [
    ["figure-now", r => formatNumber(r.requestsPerSecond) + " /s"],
    ["figure-side", r => r.retriesPerSecond ? formatNumber(r.retriesPerSecond) + " retries/s" : "no retries"],
  ]);
  definePlot("plot-errors", "Errors (5xx)", [{ name: "errors", value: r => errorPercent(r), area: true, minScale: 0.9 }], v => formatNumber(v) + " %", [
    ["figure-now", r => formatNumber(errorPercent(r)) + " %"],
    ["figure-side", r => formatNumber(r.errorsPerSecond) + " /s"],
  ]);
  definePlot("plot-latency", "Latency", [
    { name: "p99", value: r => r.p99Milliseconds }, { name: "p90", value: r => r.p90Milliseconds },
    { name: "p50", value: r => r.p50Milliseconds }], formatMilliseconds, [
    ["figure-now", r => formatMilliseconds(r.p99Milliseconds)],
    ["figure-side key p99", () => "p99"],
    ["figure-side key p90", r => "p90 " + formatMilliseconds(r.p90Milliseconds)],
    ["figure-side key p50", r => "p50 " + formatMilliseconds(r.p50Milliseconds)],
  ]);

  // ---- Nodes ----

  function createStats(names, isLowerRow) {
    const block = make("dl", isLowerRow ? "stats lower" : "stats"), values = [];
    for (const name of names) {
      block.append(make("dt", "", name));
      values.push(block.appendChild(make("dd")));
    }
    return { block, values };
  }

  function createNode() {
    const item = make("li"), head = make("div", "node-head");
    const title = make("h3"), role = make("span", "tag"), membership = make("span", "tag blue"), here = make("span", "here");
    head.append(title, role, membership, here);
    const holds = make("p", "node-holds");
    const upper = createStats(["requests/s", "errors/s", "p50", "p99"]), lower = createStats(["term", "lag", "clients", "sent"], true);
    item.append(head, holds, upper.block, lower.block);
    item.parts = { title, role, membership, here, holds, upper: upper.values, lower: lower.values };
    return item;
  }

  function updateNode(item, node) {
    const parts = item.parts, live = state.live?.nodes.find(n => n.id === node.id);
    setClass(item, "node " + node.role);
    setText(parts.title, node.name);
    setText(parts.role, node.role);
    setClass(parts.role, "tag " + ({ leader: "good", candidate: "warn", unreachable: "bad" }[node.role] ?? ""));
    const membership = node.transition ?? (node.drained ? "drained" : node.member === "voter" ? "" : node.member);
    setText(parts.membership, membership);
    parts.membership.hidden = !membership;
    setText(parts.here, node.id === state.node?.id ? "serves this page" : "");
    const held = state.status.virtualAddresses.filter(a => a.holder === node.id).map(a => a.address);
    parts.holds.replaceChildren();
    if (held.length) parts.holds.append("holds ", make("b", "", held.join(", ")));
    else parts.holds.append(node.alive ? "admin " + node.admin : "last known, admin " + node.admin);
    const stats = live?.known ? live : null;
    setText(parts.upper[0], stats ? formatNumber(stats.rates.requestsPerSecond) : "–");
    setText(parts.upper[1], stats ? formatNumber(stats.rates.errorsPerSecond) : "–");
    setClass(parts.upper[1], stats?.rates.errorsPerSecond > 0 ? "bad" : "");
    setText(parts.upper[2], formatMilliseconds(stats?.rates.p50Milliseconds));
    setText(parts.upper[3], formatMilliseconds(stats?.rates.p99Milliseconds));
    setText(parts.lower[0], node.term === null ? "–" : String(node.term));
    setText(parts.lower[1], node.trailing === null ? "–" : String(node.trailing));
    setClass(parts.lower[1], node.trailing > 1000 ? "warn" : "");
    setText(parts.lower[2], stats ? formatNumber(stats.clientConnections) : "–");
    setText(parts.lower[3], stats ? formatByteRate(stats.sentBytesPerSecond) : "–");
  }

  // ---- Upstreams ----

  function createUpstream(upstream) {
    const block = make("div", "upstream"), head = make("div", "upstream-head"), title = make("h3");
    const texts = ["", "", "", "", ""].map(() => make("p")), names = make("ul", "names");
    head.append(title, ...texts);
    const table = make("table"), top = make("thead"), row = make("tr"), body = make("tbody"), scroll = make("div", "scroll");
    for (const [text, name] of [["Backend"], ["State"], ["Reason"], ["Weight", "number weight"], ["Active", "number"], ["Actions"]]) {
      const cell = make("th", name ?? "", text);
      cell.scope = "col";
      row.append(cell);
    }
    top.append(row);
    table.append(make("caption", "", "Backends of " + upstream.name), top, body);
    scroll.append(table);
    block.append(head, names, scroll);
    block.parts = { title, texts, names, body };
    return block;
  }

  function setLabeledValue(element, value, label, isBad) {
    const text = value + " " + label;
    setClass(element, isBad ? "bad" : "");
    if (element.textContent === text) return;
    element.replaceChildren(make("b", "", value), " " + label);
  }

  function updateUpstream(block, upstream) {
    const { title, texts, names, body } = block.parts;
    const rates = state.live?.upstreams.find(u => u.name === upstream.name)?.rates;
    setText(title, upstream.name);
    const desired = upstream.scaling?.desired ?? null;
    setText(texts[0], upstream.algorithm + (desired === null ? "" : ", needs " + desired + (desired === 1 ? " backend" : " backends")));
    if (rates) {
      setLabeledValue(texts[1], formatNumber(rates.requestsPerSecond), "requests/s");
      setLabeledValue(texts[2], formatNumber(rates.errorsPerSecond), "errors/s", rates.errorsPerSecond > 0);
      setLabeledValue(texts[3], formatMilliseconds(rates.p50Milliseconds) + " / " + formatMilliseconds(rates.p99Milliseconds), "p50 / p99");
    }
    const queue = upstream.queue ?? null;
    if (queue) setLabeledValue(texts[4], String(queue.waiting), "waiting: " + queue.reason, true);
    else setText(texts[4], "");
    names.hidden = !upstream.names;
    syncChildren(names, upstream.names ?? [], n => n.name, () => make("li"), updateName);
    syncChildren(body, upstream.backends, b => b.address, b => createBackend(upstream.name, b), updateBackend);
  }

  /** Shows a DNS name with its address count, the age of the last answer, and any resolution error. */
  function updateName(item, name) {
    const count = name.addresses.length, age = name.ageSeconds === null ? "no answer yet" : "answered " + name.ageSeconds + " s ago";
    setLabeledValue(item, name.name, count + (count === 1 ? " address, " : " addresses, ") + age + (name.problem ? "; " + name.problem : ""), !!name.problem);
  }

  /** Shows an ACME certificate with its expiry date, its renewal date, and any issuance error. */
  function updateCertificate(item, certificate) {
    const day = time => time.slice(0, 10);
    const text = certificate.expiresAt === null ? "none yet" : "expires " + day(certificate.expiresAt) + ", renews " + day(certificate.renewsAt);
    setLabeledValue(item, certificate.name, text + (certificate.problem ? "; " + certificate.problem + "; " + certificate.help : ""), !!certificate.problem);
  }

  function createBackend(upstream, backend) {
    const row = make("tr"), parts = {};
    for (const [name, className] of [["address", "address"], ["condition", "condition"], ["reason", "reason"], ["weight", "number weight"], ["active", "number active"], ["actions", "actions"]]) {
      parts[name] = row.appendChild(make("td", className));
    }
    parts.state = parts.condition.appendChild(make("span"));
    parts.buttons = ["enabled", "draining", "disabled"].map(mode => {
      const button = parts.actions.appendChild(make("button", "", { enabled: "Enable", draining: "Drain", disabled: "Disable" }[mode]));
      button.type = "button";
      button.dataset.mode = mode;
      button.setAttribute("aria-label", button.textContent + " " + backend.address + " of " + upstream);
      button.addEventListener("click", () => changeMode(upstream, backend.address, mode));
      return button;
    });
    row.upstream = upstream;
    row.parts = parts;
    return row;
  }

  function updateBackend(row, backend) {
    const parts = row.parts, isEnabled = backend.mode === "enabled";
    setText(parts.address, backend.address);
    const status = !backend.healthy ? "down" : isEnabled ? "up" : backend.mode;
    setText(parts.state, !backend.healthy && !isEnabled ? "down, " + backend.mode : status);
    setClass(parts.state, "state " + status);
    setClass(row, backend.healthy ? (isEnabled ? "" : "off") : "down");
    setText(parts.reason, backend.reason);
    setText(parts.weight, String(backend.weight));
    setText(parts.active, String(backend.activeRequests));
    const isPending = state.pending.has(row.upstream + " " + backend.address);
    for (const button of parts.buttons) {
      button.hidden = button.dataset.mode === backend.mode;
      button.disabled = isPending || !state.connected;
    }
  }

  /** Asks for confirmation if the change would leave the upstream without a usable backend. Returns true to proceed. */
  function confirmModeChange(upstream, address, mode) {
    const isUsable = b => b.healthy && b.mode === "enabled";
    const backends = state.status.upstreams.find(u => u.name === upstream)?.backends ?? [];
    if (mode === "enabled" || !backends.some(b => b.address === address && isUsable(b))) return true;
    if (backends.some(b => b.address !== address && isUsable(b))) return true;
    return confirm(upstream + " has no other active backend: its clients will get 503.\n\n"
      + (mode === "draining" ? "Drain " : "Disable ") + address + "?");
  }

  async function changeMode(upstream, address, mode) {
    if (!confirmModeChange(upstream, address, mode)) return;
    const name = upstream + " " + address;
    state.pending.add(name);
    render();
    try {
      const path = "/v1/backends/" + encodeURIComponent(upstream) + "/" + encodeURIComponent(address);
      await request(path, { method: "PUT", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ mode }) });
      announce(address + " is " + mode);
    } catch (error) {
      announce(address + " was not changed: " + error.message, true);
    }
    state.pending.delete(name);
    render();
  }

  let noticeTimer = 0;
  function announce(text, isProblem) {
    setText(byId("announcer"), text);
    if (!isProblem) return;
    const notice = byId("notice");
    notice.hidden = false;
    notice.replaceChildren(make("p", "", text));
    clearTimeout(noticeTimer);
    noticeTimer = setTimeout(() => { if (state.connected) notice.hidden = true; }, 8000);
  }

  // ---- Routes ----

  function createRoute() {
    const row = make("tr");
    row.append(...["address", "number", "number", "number"].map(name => make("td", name)));
    return row;
  }

  function updateRoute(row, route) {
    const [name, requests, errors, mean] = row.children;
    setText(name, route.name);
    setText(requests, formatNumber(route.requestsPerSecond) + " requests/s");
    setText(errors, formatNumber(route.errorsPerSecond) + " errors/s");
    setClass(errors, route.errorsPerSecond > 0 ? "number bad" : "number");
    setText(mean, formatMilliseconds(route.meanMilliseconds));
  }

  async function explain(event) {
    event.preventDefault();
    const method = encodeURIComponent(byId("explain-method").value.trim().toUpperCase() || "GET");
    const url = encodeURIComponent(byId("explain-url").value.trim());
    let rows;
    try {
      const explanation = await (await request("/v1/explain?stale&method=" + method + "&url=" + url)).json();
      rows = explanation.steps.map(step => [step.step, step.decision]);
      if (explanation.status) rows.push(["response", explanation.status + " from the gateway"]);
    } catch (error) {
      rows = [["error", error.message]];
    }
    byId("explanation").replaceChildren(...rows.flatMap(([term, text]) => [make("dt", "", term), make("dd", "", text)]));
  }

  // ---- Consumers ----

  async function loadConsumers() {
    try {
      state.consumers = (await (await request("/v1/consumers?stale")).json()).consumers;
    } catch { return; }
    syncChildren(byId("consumers"), state.consumers, c => c.name, createConsumer, updateConsumer);
  }

  function createConsumer({ name }) {
    const row = make("tr");
    row.append(...["address", "number", "number", "number"].map(kind => make("td", kind)));
    for (const [text, action] of [["New key", createKey], ["Password", setPassword], ["Remove", removeConsumer]]) {
      const button = make("button", "", text);
      button.type = "button";
      button.setAttribute("aria-label", text + (text === "Remove" ? " " : " for ") + name);
      button.addEventListener("click", () => action(name));
      row.lastElementChild.append(button, " ");
    }
    return row;
  }

  function updateConsumer(row, consumer) {
    const [name, groups, keys] = row.children;
    setText(name, consumer.name);
    setText(groups, consumer.groups.join(", "));
    const credentials = consumer.keys.map(key => key.id + "…").concat(consumer.hasPassword ? ["password"] : []);
    setText(keys, credentials.join(", ") || "no key");
  }

  async function changeConsumer(name, path, options) {
    try {
      return await (await request("/v1/consumers/" + encodeURIComponent(name) + path, options)).json();
    } catch (error) {
      announce(name + " was not changed: " + error.message, true);
    } finally {
      loadConsumers();
    }
  }

  async function createKey(name) {
    const created = await changeConsumer(name, "/keys", { method: "POST" });
    if (created) byId("new-key").replaceChildren(make("dt", "", "New key for " + name + ", shown only once"), make("dd", "", created.key));
  }

  function setPassword(name) {
    const password = prompt("New password for " + name + ", at least 8 characters");
    if (!password) return;
    const headers = { "Content-Type": "application/json" };
    changeConsumer(name, "/password", { method: "PUT", headers, body: JSON.stringify({ password }) });
  }

  function removeConsumer(name) {
    if (confirm("Remove " + name + "? Its keys and its password stop working at once.")) changeConsumer(name, "", { method: "DELETE" });
  }

  function addConsumer(event) {
    event.preventDefault();
    const groups = byId("consumer-groups").value.split(/[\s,]+/).filter(Boolean);
    const headers = { "Content-Type": "application/json" };
    changeConsumer(byId("consumer-name").value.trim(), "", { method: "PUT", headers, body: JSON.stringify({ groups }) });
  }

  // ---- Timeline ----

  function eventClass(event) {
    if (event.kind === "leader-elected") return "election";
    if (event.kind.startsWith("virtual-addresses")) return "address";
    if (event.kind === "backend-health-changed") return / down:/.test(event.text) ? "down" : "up";
    if (event.kind === "backend-mode-changed") return "mode";
    return event.kind.startsWith("configuration") ? "revised" : "other";
  }

  let shownEvents = 0;
  function renderEvents() {
    const rows = [];
    let day = new Date().toDateString();
    for (const event of state.events) {
      const eventDay = new Date(event.at).toDateString();
      if (eventDay !== day) rows.push({ day: eventDay });
      day = eventDay;
      rows.push(event);
    }
    const isFirst = shownEvents === 0;
    syncChildren(byId("events"), rows, r => r.day ?? r.sequence, row => {
      if (row.day) return make("li", "event day", row.day);
      const item = make("li", "event " + eventClass(row) + (isFirst ? "" : " new")), time = make("time", "", formatTime(row.at));
      time.dateTime = row.at;
      time.title = row.at;
      const dot = make("i");
      dot.setAttribute("aria-hidden", "true");
      item.append(time, dot, make("span"));
      return item;
    }, (item, row) => { if (!row.day) setText(item.lastElementChild, withNodeNames(row.text)); });
    shownEvents = state.events.length;
  }

  // ---- Configuration ----

  async function loadRevisions() {
    try {
      state.revisions = (await (await request("/v1/config/history?stale")).json()).revisions;
      renderRevisions();
      if (state.revisions.length) await showRevision(state.revisions[0].revision);
    } catch (error) {
      state.revision = null;
    }
  }

  function renderRevisions() {
    syncChildren(byId("revisions"), state.revisions, r => r.revision, revision => {
      const item = make("li"), button = make("button");
      button.type = "button";
      button.append(make("b", "", "Revision " + revision.revision), make("small", "", ""), make("small", "", revision.message ?? revision.author));
      button.title = revision.author + (revision.message ? ": " + revision.message : "");
      button.addEventListener("click", () => showRevision(revision.revision));
      item.append(button);
      return item;
    }, (item, revision) => {
      const button = item.firstElementChild;
      button.setAttribute("aria-pressed", String(revision.revision === state.selected));
      const at = new Date(revision.at);
      setText(button.children[1], (revision.inForce ? "active, " : "") + at.toLocaleDateString([], { month: "short", day: "numeric" }) + " " + formatTime(at));
    });
    const current = state.revisions.find(r => r.inForce);
    setText(byId("config-aside"), current ? "revision " + current.revision + " by " + current.author : "none yet");
  }

  async function showRevision(revision) {
    state.selected = revision;
    renderRevisions();
    const block = byId("diff"), older = state.revisions.map(r => r.revision).filter(r => r < revision);
    if (!hasRole("configure", "admin")) return block.replaceChildren(make("p", "", "The text needs the role configure."));
    try {
      const path = older.length
        ? "/v1/config/diff?stale&from=" + Math.max(...older) + "&to=" + revision : "/v1/config?stale&revision=" + revision;
      const text = await (await request(path)).text();
      if (state.selected !== revision) return;
      const lines = text.split("\n");
      if (lines.at(-1) === "") lines.pop();
      block.replaceChildren(...lines.map(line => {
        const kinds = older.length ? { "+": "added", "-": "removed", "@": "hunk" } : {};
        const isFile = older.length && (line.startsWith("--- ") || line.startsWith("+++ "));
        return make("div", isFile ? "file" : kinds[line[0]] ?? "", line || " ");
      }));
      if (!lines.length) block.replaceChildren(make("p", "", "No changes from the previous revision."));
      block.scrollTop = 0;
    } catch (error) {
      block.replaceChildren(make("p", "", error.message));
    }
  }

  // ---- Rendering and startup ----

  function render() {
    if (!state.status) return;
    renderHeader();
    renderConnection();
    Object.values(plots).forEach(drawPlot);
    syncChildren(byId("nodes"), state.status.nodes, n => n.id, createNode, updateNode);
    syncChildren(byId("upstreams"), state.status.upstreams, u => u.name, createUpstream, updateUpstream);
    byId("certificates-section").hidden = !state.status.certificates;
    syncChildren(byId("certificates"), state.status.certificates ?? [], c => c.name, () => make("li"), updateCertificate);
    syncChildren(byId("routes"), state.live?.routes ?? [], r => r.name, createRoute, updateRoute);
    renderEvents();
    const changes = state.events.filter(e => e.kind === "consumer-changed").map(e => e.sequence);
    if (state.connected && hasRole("admin") && state.consumersSequence !== Math.max(0, ...changes)) {
      state.consumersSequence = Math.max(0, ...changes);
      loadConsumers();
    }
    if (state.connected && document.body.dataset.role && state.revision !== state.status.revision) {
      state.revision = state.status.revision;
      loadRevisions();
    }
  }

  byId("token").addEventListener("submit", event => {
    event.preventDefault();
    token = byId("token-value").value;
    sessionStorage.setItem("gwnode-token", token);
    byId("token").hidden = true;
  });
  byId("explain").addEventListener("submit", explain);
  byId("add-consumer").addEventListener("submit", addConsumer);
  streamEvents();
})();
