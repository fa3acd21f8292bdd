package unit

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/option"
)

func parseSection(t *testing.T, head, lines string) *File {
	t.Helper()
	f, err := Parse("web@1.service", []byte(head+"[X-Cluster]\n"+lines))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// Each key is described, accepts its example, is undone by an empty assignment, and restarts a
// unit as its row says.
func TestEveryOptionKeyDoesWhatItsRowSays(t *testing.T) {
	needed := "" // by the key that is tried
	show := func(lines string) string {
		o, err := parseSection(t, "[Unit]\nRequires=data-volume.service\n", needed+lines).Options("web@1.service")
		return fmt.Sprintf("%+v, %v", o, err)
	}
	for i, k := range optionKeys() {
		needed = map[string]string{"MaxLoss": "Copies=2\n", "BackupSecret": "Backup=daily\n", "BackupKeep": "Backup=daily\n"}[k.Name]
		if optionKeys().find(k.Name) != &optionKeys()[i] {
			t.Errorf("%s= is in the table twice", k.Name)
		}
		if syntax := k.Syntax &^ option.Literal; k.Restart == 0 || !strings.HasSuffix(k.Help, ".") || !slices.Contains([]option.Syntax{option.List, option.OneWord, option.WholeValue}, syntax) {
			t.Errorf("%s= is not fully described: %+v", k.Name, k.Spec)
		}
		line := k.Name + "=" + k.Example + "\n"
		if got := show(line); !strings.HasSuffix(got, ", <nil>") || got == show("") {
			t.Errorf("%s gives %s", line, got)
		}
		if got, want := show(line+k.Name+"=\n"), show(""); got != want {
			t.Errorf("%s= after its example gives %s, want %s", k.Name, got, want)
		}
		for head, want := range map[string]bool{"[Service]\n": k.Restart != option.NoRestart && k.Restart != option.RestartsTimer, "[Timer]\n": k.Restart != option.NoRestart} {
			if restarts := !parseSection(t, head, line).SameOnMachine(parseSection(t, head, "")); restarts != want {
				t.Errorf("%s after %s restarts the unit: %v", line, head, restarts)
			}
		}
	}
}

func TestAFeatureDeclaresItsOwnKey(t *testing.T) {
	key := option.New("Gadgets", option.List, option.Restarts, "/dev/a", "Gadgets.", func(paths []string, w option.Word) ([]string, error) {
		if !strings.HasPrefix(w.Text, "/dev/") {
			return nil, errors.New("not a device of " + w.Unit)
		}
		return append(paths, w.Text), nil
	})
	keys := append(slices.Clone(optionKeys()), feature(key))
	for _, tt := range []struct{ name, lines, want string }{
		{"not set", "", "[] false"},
		{"lines add up, with specifiers", "Gadgets=/dev/a '/dev/b c'\nGadgets=/dev/%i\n", "[/dev/a /dev/b c /dev/1] true"},
		{"an empty assignment resets", "Gadgets=/dev/a\nGadgets=\n", "[] false"},
		{"a wrong word", "Gadgets=a\n", "web@1.service:2: Gadgets=a: not a device of web@1.service; write it as in Gadgets=/dev/a"},
		{"a misspelt key", "Gagdets=/dev/a\n", "web@1.service:2: [X-Cluster] has no setting Gagdets=; use Gadgets="},
	} {
		o, err := readOptions(parseSection(t, "", tt.lines), "web@1.service", keys)
		got := fmt.Sprint(OptionValue(&o, key))
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
	before := linesOnMachine(parseSection(t, "", "Gadgets=/dev/a\n"), keys)
	after := linesOnMachine(parseSection(t, "", "Gadgets=/dev/b\n"), keys)
	if slices.Equal(before, after) {
		t.Error("a change of the key restarts nothing")
	}
}
