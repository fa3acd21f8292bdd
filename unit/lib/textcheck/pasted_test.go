package textcheck

import (
	"fmt"
	"testing"
)

func TestFind(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		use        Use
		want       string
	}{
		{"nothing", "docker run --rm web", Command, ""},
		{"a no-break space between words", "run\u00a0--rm web", Command, `["run\u00a0--rm": a no-break space]`},
		{"in a script, too", `sh -c "run --rm` + "\u00a0" + `web"`, Command, `["--rm\u00a0web\"": a no-break space]`},
		{"but not in a variable's text", `"MOTD=10` + "\u00a0" + `km"`, Prose, ""},
		{"dashes of options", "run –-rm —name –d", Command, `["–-rm": an en dash "—name": an em dash]`},
		{"a dash between words, or in one", `echo "a – b" c–d`, Command, ""},
		{"in a name there is none", "on–failure", Plain, `["on–failure": an en dash]`},
		{"quotes around words", "echo “a b” it’s", Command, `["“a": a curly quote]`},
		{"quotes in a text", `echo "he said “no”"`, Command, ""},
		{"what can't be seen", "web\u200b", Prose, `["web\u200b": an invisible character]`},
		{"other letters", "grün 東京", Plain, ""},
		{"no text at all", "\xff\u00a0\xff", Plain, `["\xff\u00a0\xff": a no-break space]`},
	} {
		got := ""
		for _, s := range Find(tt.text, tt.use) {
			got += fmt.Sprintf(" %q: %s", s.Word, s.Name)
		}
		if got != "" {
			got = "[" + got[1:] + "]"
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
