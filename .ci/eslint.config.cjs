// The package that lists the recommended rules is not on conda-forge, but each rule says whether it is one.
const { builtinRules } = require("eslint/use-at-your-own-risk");

const recommended = [...builtinRules].filter(([, rule]) => rule.meta.docs.recommended);
const globals = names => Object.fromEntries(names.split(/\s+/).map(name => [name, "readonly"]));

module.exports = [
    { rules: Object.fromEntries(recommended.map(([name]) => [name, "error"])) },
    {
        files: [".build/dashboard.js", "Tests/Interop/Recipes/applications/**"],
        languageOptions: {
            globals: globals(`AbortController AbortSignal FormData TextDecoderStream URLSearchParams addEventListener
                clearTimeout confirm document fetch history location requestAnimationFrame scrollTo sessionStorage
                setInterval setTimeout`),
        },
    },
    { files: ["docs/search.js"], languageOptions: { globals: globals("Worker") } },
    {
        files: ["Tests/Interop/Servers/**"],
        languageOptions: { sourceType: "commonjs", globals: globals("process") },
    },
];
