package api

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// ExecBytes has the strings of an Exec of which some are not UTF-8, which JSON would mangle.
// The client's methods and [Exec.Decoded] convert.
type ExecBytes struct {
	Argv    [][]byte `json:"argv,omitempty"`
	Env     [][]byte `json:"env,omitempty"`
	User    []byte   `json:"user,omitempty"`
	WorkDir []byte   `json:"workDir,omitempty"`
}

// EmptyProgram is a server's error for an Exec whose first argument is empty.
const EmptyProgram = "the program has an empty name"

// encoded returns e as it is sent. With Bytes the program's name is left empty, so that an older
// server refuses the call instead of running something else.
func (e Exec) encoded() Exec {
	if !slices.ContainsFunc(slices.Concat(e.Argv, e.Env, []string{e.User, e.WorkDir}), func(s string) bool { return !utf8.ValidString(s) }) {
		return e
	}
	e.Bytes = &ExecBytes{Argv: convert[[]byte](e.Argv), Env: convert[[]byte](e.Env), User: []byte(e.User), WorkDir: []byte(e.WorkDir)}
	e.Argv, e.Env, e.User, e.WorkDir = []string{""}, nil, "", ""
	return e
}

// Decoded returns e with the strings that were sent as Bytes.
func (e Exec) Decoded() Exec {
	if b := e.Bytes; b != nil {
		e.Argv, e.Env, e.User, e.WorkDir, e.Bytes = convert[string](b.Argv), convert[string](b.Env), string(b.User), string(b.WorkDir), nil
	}
	return e
}

// explain replaces the error with which an older server refuses Bytes.
func (e Exec) explain(err error) error {
	if e.Bytes == nil || !strings.HasSuffix(err.Error(), EmptyProgram) || len(e.Bytes.Argv) > 0 && len(e.Bytes.Argv[0]) == 0 {
		return err
	}
	return OlderClusterd.Errorf("an argument is not UTF-8, which an older clusterd can't pass on; upgrade the control machines, and the machine that is to run it")
}

func convert[To, From string | []byte](list []From) (converted []To) {
	for _, s := range list {
		converted = append(converted, To(s))
	}
	return converted
}
