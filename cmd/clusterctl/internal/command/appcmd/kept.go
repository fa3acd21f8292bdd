package appcmd

import (
	"context"
	"maps"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// ExceptProtections ends the answer to a rollback that would only have ended protections.
const ExceptProtections = ", except for its protections"

func exceptFor(kept []api.KeptProtection) string {
	if len(kept) == 0 {
		return ""
	}
	return ExceptProtections
}

// texts are units' files, by their hashes.
type texts map[unit.Hash][]byte

// read asks the cluster for a text that t lacks.
func (t texts) read(ctx context.Context, client *api.Client, hash unit.Hash) ([]byte, error) {
	if text, has := t[hash]; has {
		return text, nil
	}
	return client.File(ctx, hash)
}

// keep gives the units of an earlier release the texts that they get in a rollback, and returns those.
// A kept unit stands for the instances that had its file.
func (c content) keep(kept []api.KeptProtection) texts {
	unstored := texts{}
	for _, k := range kept {
		hash := unit.HashOf(k.File)
		unstored[hash] = k.File
		earlier := c[k.Unit].File
		for name, u := range c {
			if u.File == earlier && name.Prefix() == k.Unit.Prefix() {
				u.File = hash
				u.Secrets = maps.Clone(u.Secrets)
				maps.Copy(u.Secrets, k.Secrets)
				c[name] = u
			}
		}
	}
	return unstored
}
