/** Starts the laboratory in its page. */

import { render } from "preact";
import { storyOf } from "../run/story.ts";
import { Laboratory } from "./view.tsx";
import "./style.css";

/** The files of src/tools/lab/stories by their names, which the build puts in. */
declare const storyFiles: Readonly<Record<string, string>>;

const stories = Object.entries(storyFiles).map(([name, text]) => storyOf(name, text));
render(<Laboratory stories={stories} />, document.body);
