// ESLint's recommended rules, for the web page's scripts. tests/run.sh applies them to every script under src.

import js from "@eslint/js";
import globals from "globals";

export default [js.configs.recommended, { languageOptions: { globals: globals.browser } }];
