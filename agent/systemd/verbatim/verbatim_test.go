package verbatim

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	if IsEncoded(os.Args[1:]) {
		fmt.Println(Exec(os.Args[1:]))
		os.Exit(1)
	}
	m.Run()
}

// received runs a command that prints its arguments.
func received(t *testing.T, command []string) []string {
	t.Helper()
	for _, arg := range command[1:] {
		if !plain().MatchString(arg) {
			t.Errorf("systemd may change %.80q", arg)
		}
	}
	out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).Output()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestArgumentsOfAnyBytesArrive(t *testing.T) {
	args := []string{"caf\xe9", ";", "a\\n\\c %s %% $HOME ${HOME} $$ *\n\n", "\uffff", "é", "-n", strings.Repeat("'", 128<<10-1), ""}
	for b := range byte(255) {
		args = append(args, string([]byte{b + 1}), "")
	}
	if got := received(t, Command(append([]string{"printf", `%s\0`}, args...)...)); !slices.Equal(got, args) {
		t.Errorf("got %.80q", got)
	}
}

func TestVariablesAreExpandedAsBySystemd(t *testing.T) {
	t.Setenv("TWO", "'a b' $$")
	t.Setenv("ONE", `a\ \n`)
	t.Setenv("NONE", "")
	for arg, want := range map[string]string{
		"$ONE": "<|a n|>", "$TWO": "<|a b|$$|>", "${TWO}": "<|'a b' $$|>", "$NONE": "<|>", "${NONE}": "<||>", "x$TWO;": "<|x$TWO;|>",
		"$$TWO": "<|$TWO|>", "$${TWO}": "<|${TWO}|>", "a${NONE}b${": "<|ab${|>", "${NONE:-x}": "<|${NONE:-x}|>",
	} {
		if got := strings.Join(received(t, WithVariables([]string{"printf", `%s\0`, "<", arg, ">"})), "|"); got != want {
			t.Errorf("%s: got %s, want %s", arg, got, want)
		}
	}
}

func TestAPlainCommandStaysReadable(t *testing.T) {
	argv := []string{"/usr/bin/nsrun", "pull", "--platform=linux/arm64", "app:1@sha256:00"}
	if got := Command(argv...); !slices.Equal(got, argv) {
		t.Errorf("got %q", got)
	}
}

func TestAZeroByteMakesNoSecondArgument(t *testing.T) {
	command := Command("true", "a\x00b")
	if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).Output(); err == nil || !strings.Contains(string(out), "invalid argument") {
		t.Errorf("got %s, %v", out, err)
	}
}
