// The lints for all JavaScript of the repository. Paths start at its root.
// Besides the usual rules, they keep a page from turning text into markup or code.

import js from "@eslint/js";
import globals from "globals";

const markup = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "createContextualFragment", "srcdoc"];

export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: ["error", "always", { null: "ignore" }],
      "max-lines": ["error", 500],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-new-func": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  {
    ignores: ["tests/dashboard/**"],
    languageOptions: { globals: globals.browser },
    rules: {
      "no-console": "error",
      "no-restricted-globals": ["error", "DOMParser"],
      "no-restricted-properties": [
        "error",
        ...markup.map((property) => ({ property, message: "Show keys and values as text, with textContent." })),
        { object: "document", property: "write" },
        { object: "document", property: "cookie", message: "All ports of a host share its cookies." },
      ],
    },
  },
  {
    // The tests also have functions that run in the page.
    files: ["tests/dashboard/**"],
    languageOptions: { globals: { ...globals.node, ...globals.browser } },
  },
];
