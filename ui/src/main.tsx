import { render } from "preact";
import { App } from "./shell/App";
import { finishSignOn } from "./state/signOn";

finishSignOn();
const root = document.getElementById("app");
if (root) render(<App />, root);
