package unit

import (
	"errors"
	"strings"

	"github.com/clusterd/clusterd/unit/option"
)

func quorumKey() option.Key[string] {
	return option.New("Quorum", option.OneWord, option.NoRestart, "etcd",
		"The units of an application with this name are the [members of one store](units.md#stores-with-a-quorum): they get different machines, and stop one at a time.",
		func(_ string, w option.Word) (string, error) {
			const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
			if len(w.Text) > 63 || strings.Trim(w.Text, allowed) != "" {
				return "", errors.New("it is a name of up to 63 letters, digits, dots, hyphens and underscores")
			}
			if strings.Trim(w.Text, "0123456789") == "" {
				return "", errors.New("it is the name that the members share, and not a number")
			}
			return w.Text, nil
		})
}

// Quorum returns the name in Quorum=; empty: the unit is no member of a store.
func (o *Options) Quorum() string {
	name, _ := o.features["Quorum"].(string)
	return name
}

// checkQuorum refuses a member that never serves, since the other members would wait for it.
func (r *optionReader) checkQuorum() {
	if r.Quorum() == "" {
		return
	}
	kind := kindWithoutProgram(r.file, r.unit)
	if kind == "" && r.file.IsJob() {
		kind = "a job"
	}
	if kind != "" {
		r.fail(r.line("Quorum"), "Quorum= is for services that keep running, but this is "+kind, "write it in the store's services")
	}
}
