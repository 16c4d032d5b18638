import { defineConfig } from "vite";

/** The daemon for `npm run dev` and `npm run preview`. By default, it is the one of `make demo`. */
const daemon = process.env.KEYVIZ_DAEMON ?? "http://127.0.0.1:8090";
const proxy = { "/admin/api": daemon };

export default defineConfig(({ command }) => ({
  // The built page names its files relative to itself, because a proxy may serve it under any path.
  base: command === "build" ? "./" : "/admin/keyviz/",
  build: {
    target: "es2022",
    // Popovers need browsers from 2024 or later. These also know `light-dark`.
    cssTarget: ["chrome123", "firefox125", "safari17.5"],
    // No assets as data: URLs, because the page's content security policy allows these only for images.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    // Packages of the program list the page's licences, too.
    license: { fileName: "licences.json" },
  },
  worker: { format: "es" },
  server: { proxy },
  preview: { proxy },
}));
