package floating

import (
	"errors"
	"path"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/unit/option"
)

// Provider says how a hosting provider delivers a unit's floating addresses. The zero value is
// for a network on which announcements to the neighbours are enough.
type Provider struct {
	Link    string `json:"link,omitempty"`    // AddressLink=
	Command string `json:"command,omitempty"` // AddressCommand=
	Secret  string `json:"secret,omitempty"`  // AddressSecret=
}

// IsZero says that none of the keys is set.
func (p Provider) IsZero() bool { return p == Provider{} }

// CheckLink accepts the names of links that can be part of a unit's name.
func CheckLink(name string) error {
	const nameMax, alphanumeric = 15, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	isPlain := strings.Trim(name, alphanumeric+"._-") == ""
	if name == "" || len(name) > nameMax || !isPlain {
		return errors.New("the name of a link has 1 to 15 letters, digits, dots, dashes and underscores")
	}
	return nil
}

// CheckCommand refuses what a reader would expect a shell or systemd to interpret.
func CheckCommand(line string) error {
	if !path.IsAbs(line) {
		return errors.New("it must begin with the absolute path of a program on the machines")
	}
	if strings.ContainsAny(line, "\"'`\\$%;|&<>") || strings.ContainsFunc(line, unicode.IsControl) {
		return errors.New("it takes only a program and plain words, so quotes, variables and other shell syntax belong in a script")
	}
	return nil
}

// LinkKey declares AddressLink=.
func LinkKey() option.Key[string] {
	return option.New("AddressLink", option.OneWord|option.Literal, option.Restarts, "eth0",
		"With `Address=`: the link for the addresses, which may then lie outside the machine's networks.",
		func(_ string, w option.Word) (string, error) { return w.Text, CheckLink(w.Text) })
}

// CommandKey declares AddressCommand=.
func CommandKey() option.Key[string] {
	return option.New("AddressCommand", option.WholeValue, option.Restarts, "/usr/local/bin/assign-address",
		"With `Address=`: the command that tells the hosting provider which machine has an address.",
		func(_ string, w option.Word) (string, error) { return w.Text, CheckCommand(w.Text) })
}
