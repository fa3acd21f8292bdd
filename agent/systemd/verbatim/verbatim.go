package verbatim

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// The first arguments by which clusterd knows an encoded command.
const (
	literalVerb   = "run-encoded"
	expandingVerb = "run-encoded-with-variables"
)

// chunkBytes keeps an encoded argument below the kernel's limit of 128 KiB.
const chunkBytes = 64 << 10

var plain = lazy.Regexp(`^[A-Za-z0-9_@+=:,./-]+$`)

// Command returns what a transient unit must run so that argv runs as it is.
func Command(argv ...string) []string { return encode(literalVerb, argv) }

// WithVariables is Command for the arguments of an ExecStart=: the unit's variables are expanded.
func WithVariables(argv []string) []string { return encode(expandingVerb, argv) }

func encode(verb string, argv []string) []string {
	if !slices.ContainsFunc(argv, func(arg string) bool { return !plain().MatchString(arg) }) {
		return argv
	}
	self, err := os.Executable()
	if err != nil {
		self = "clusterd" // systemd looks for it, and says if it is missing
	}
	var text []byte
	for _, arg := range argv {
		text = append(base64.RawStdEncoding.AppendEncode(text, []byte(arg)), ',')
	}
	command := []string{self, verb}
	for chunk := range slices.Chunk(text[:len(text)-1], chunkBytes) {
		command = append(command, string(chunk))
	}
	return command
}

// IsEncoded says whether a program's arguments, without its name, are an encoded command.
func IsEncoded(args []string) bool {
	return len(args) > 0 && (args[0] == literalVerb || args[0] == expandingVerb)
}

// Exec replaces this process by the encoded command. It returns only if that fails.
func Exec(args []string) error {
	var argv []string
	for word := range strings.SplitSeq(strings.Join(args[1:], ""), ",") {
		arg, err := base64.RawStdEncoding.DecodeString(word)
		if err != nil {
			return fmt.Errorf("decode the command: %w", err)
		}
		if args[0] == literalVerb || len(argv) == 0 {
			argv = append(argv, string(arg))
			continue
		}
		words, err := unit.ExpandArgument(string(arg), os.Getenv)
		if err != nil {
			return err
		}
		argv = append(argv, words...)
	}
	program, err := exec.LookPath(argv[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", program, syscall.Exec(program, argv, os.Environ()))
}
