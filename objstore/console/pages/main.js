// The entry point, which shows the login form or, if there is a session, the workspace. The workspace loads while the
// user types, so that the form need not wait for it.

import { savedSession } from "./account.js";
import { loginView } from "./login.js";
import { finishLogin, isBackFromProvider } from "./single_sign_on.js";

/** @param {string} [notice] why the user has to log in again */
function showLogin(notice = "") {
    document.title = "Log in – objstore";
    // A new password or key may be the only way back in, so its dialog outlasts the session.
    [...document.body.children].filter((each) => !each.matches("dialog.secrets")).forEach((each) => each.remove());
    document.body.prepend(loginView(showAccount, notice));
    import("./workspace.js").catch(() => {}); // The import is retried after the login.
}

/** @param {import("./account.js").Session} session */
async function showAccount(session) {
    try {
        const workspace = await import("./workspace.js");
        workspace.showAccount(session, showLogin);
    } catch {
        showLogin("The console is not responding or has been upgraded. Reload this page.");
    }
}

// Otherwise a file that is dropped outside a bucket would replace the page.
for (const kind of ["dragover", "drop"]) {
    window.addEventListener(kind, (event) => event.preventDefault());
}

const session = savedSession();
if (isBackFromProvider()) {
    // After a login, the Back button can lead here again. The session that exists then stays in use.
    finishLogin().then(showAccount, (error) => (session ? showAccount(session) : showLogin(error.message)));
} else if (session) {
    void showAccount(session);
} else {
    showLogin();
}
