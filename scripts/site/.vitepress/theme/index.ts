/** Adds the project's colours and Mermaid's diagrams to the default theme. */

import { type Theme, useData } from "vitepress";
import DefaultTheme from "vitepress/theme";
import { defineComponent, h, onMounted, ref, watch } from "vue";
import "./style.css";

let diagramCount = 0;

const MermaidDiagram = defineComponent({
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData();
    const svg = ref("");
    const draw = async (): Promise<void> => {
      const { default: mermaid } = await import("mermaid");
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? "dark" : "neutral" });
      svg.value = (await mermaid.render(`diagram-${++diagramCount}`, decodeURIComponent(props.source))).svg;
    };
    // Mermaid measures text, so it needs a browser.
    onMounted(() => watch([isDark, () => props.source], draw, { immediate: true }));
    return () => h("div", { class: "diagram", innerHTML: svg.value });
  },
});

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) => void app.component("MermaidDiagram", MermaidDiagram),
} satisfies Theme;
