// The theme's search splits X-Forwarded-For into three words, and takes the dash of a flag to mean "without". It has no
// setting for either, so this script rewrites each query on its way to the search worker.
// Tests/System/Operation/Docs/search_index.py adds the whole names to the index.
"use strict";

{
    const queryMessageType = 2;
    const wordJoiner = "\u2060";
    const nonBreakingHyphen = "\u2011";

    const rewriteTerm = (term) => {
        const words = term.match(/\w+/g) ?? [];
        if (words.length < 2 && !/^--\w/.test(term)) return words.join("");
        const name = wordJoiner + term.replaceAll("-", nonBreakingHyphen);
        // A term with a boost must match exactly, and any other is a prefix. The single words find "health check" for
        // "health-check", and select the excerpt.
        const exactWords = words.filter((word) => word.length > 1).map((word) => `${word}^1`);
        return [`${name}^10`, name, ...exactWords].join(" ");
    };

    const rewrite = (query) => {
        if (!query.includes("-")) return query;
        // In quotes, every term would be required, including words such as "for" that the index omits.
        const terms = query.match(/[\w-]+/g);
        return terms.map(rewriteTerm).join(" ");
    };

    const postMessage = Worker.prototype.postMessage;
    Worker.prototype.postMessage = function (message) {
        postMessage.call(this, message.type === queryMessageType ? { ...message, data: rewrite(message.data) } : message);
    };
}
