package web

import (
	"path"
	"testing"
)

func TestSearchIsPlainText(t *testing.T) {
	const name = `Shop\x2dweb@1.service`
	for text, want := range map[string]bool{"": true, "shop": true, "WEB@": true, `\x2d`: true, "shop*@1": true, "[": false, "w?b": false, "db": false} {
		if got, err := path.Match(containing(text), name); got != want || err != nil {
			t.Errorf("%q finds %s: %v, %v", text, name, got, err)
		}
	}
}
