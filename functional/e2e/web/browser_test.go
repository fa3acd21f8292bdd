package web

import (
	"fmt"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/webclient"
)

// click waits for a link or a button with a text, and clicks it.
func click(t *webclient.Tab, text string) {
	t.Helper()
	t.Eventually("there is a link or button "+text, cluster.Soon, func() (string, bool) {
		return t.Text("body"), webclient.Evaluate[bool](t, fmt.Sprintf("(e => (e?.click(), !!e))([...document.querySelectorAll('a, button')].find(e => e.innerText.trim() === %q))", text))
	})
}
