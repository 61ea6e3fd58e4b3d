import js from "@eslint/js";
import globals from "globals";

const PARSES_HTML = "/^(innerHTML|outerHTML|insertAdjacentHTML|write)$/";

export default [
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: {
      eqeqeq: "error",
      "no-sequences": ["error", { allowInParentheses: false }],
      "no-return-assign": ["error", "always"],
      "max-len": ["error", 100],
      "no-restricted-syntax": ["error", { selector: `MemberExpression[property.name=${PARSES_HTML}]`, message: "Build elements with h()." }],
    },
  },
  { files: ["*.cjs"], languageOptions: { globals: globals.node } },
];
