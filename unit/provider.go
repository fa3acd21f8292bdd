package unit

import (
	"errors"

	"github.com/clusterd/clusterd/unit/network/floating"
	"github.com/clusterd/clusterd/unit/option"
)

func addressSecretKey() option.Key[string] {
	return option.New("AddressSecret", option.OneWord|option.Literal, option.Restarts, "provider-token",
		"With `AddressCommand=`: a secret that the command gets, and the unit does not.", parseSecretName)
}

func parseSecretName(_ string, w option.Word) (string, error) {
	if !IsSecretName(w.Text) {
		return "", errors.New("it is not the name of a secret")
	}
	return w.Text, nil
}

// AddressProvider returns AddressLink=, AddressCommand= and AddressSecret=.
func (o *Options) AddressProvider() (p floating.Provider) {
	if len(o.features) > 0 {
		p.Link, _ = OptionValue(o, floating.LinkKey())
		p.Command, _ = OptionValue(o, floating.CommandKey())
		p.Secret, _ = OptionValue(o, addressSecretKey())
	}
	return p
}

// addressSecrets is the secret for AddressCommand=, if any. It has no Credential.
func addressSecrets(f *File, n Name) []Secret {
	line := optionLine(f, "AddressSecret")
	if line == 0 {
		return nil
	}
	o, _ := f.Options(n) // a unit with wrong options doesn't run
	if name := o.AddressProvider().Secret; name != "" {
		return []Secret{{Name: name, Line: line}}
	}
	return nil
}

// provider refuses the keys that would have no effect.
func (c *routingChecker) provider() {
	for _, k := range []struct{ key, needs string }{{"AddressLink", "Address"}, {"AddressCommand", "Address"}, {"AddressSecret", "AddressCommand"}} {
		if optionLine(c.file, k.key) != 0 && optionLine(c.file, k.needs) == 0 {
			c.fail(k.key, k.key+"= has no effect without "+k.needs+"=", "add that, or take this line out")
		}
	}
}
