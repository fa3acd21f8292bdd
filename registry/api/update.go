package api

import (
	"context"

	"github.com/clusterd/clusterd/unit"
)

// Updates are the launched units with AutoUpdate=, by name.
type Updates struct {
	Updates []Update `json:"updates"`
}

// Update says whether there is a new image for a unit.
type Update struct {
	Unit      unit.Name `json:"unit"`
	Container string    `json:"container"`
	Image     string    `json:"image"`
	Policy    string    `json:"policy"` // registry or local
	Hash      unit.Hash `json:"hash"`   // of the unit's file
	// Present is the digest of the image in the unit's present version; empty: it isn't known.
	Present string `json:"present,omitempty"`
	// Newest is the digest that the image's name stands for now; empty: see Error.
	Newest string `json:"newest,omitempty"`
	// Built says that no registry has the newest: the unit gets it by a restart.
	Built bool   `json:"built,omitempty"`
	Error string `json:"error,omitempty"`
}

// Pending says whether the unit should get a new image.
func (u Update) Pending() bool {
	return u.Newest != "" && u.Newest != u.Present && (u.Policy == "registry" || u.Present != "")
}

// ImageAnswer is what a machine found.
type ImageAnswer struct {
	Digest string `json:"digest"`
	// Built says that the image was built, loaded or tagged on the machine. Runs is then the
	// digest of the one that the unit's container has.
	Built bool   `json:"built,omitempty"`
	Runs  string `json:"runs,omitempty"`
}

// Updates asks which units have a new image available: among those that match a
// pattern, or among all.
func (c *Client) Updates(ctx context.Context, globs ...string) (Updates, error) {
	return UpdatesCall.With("name", globs...).Do(ctx, c, None{})
}

// LocalNewest is the ImageAsker of the machine that the client is connected to.
func (c *Client) LocalNewest(ctx context.Context, u unit.Name, file []byte) (ImageAnswer, error) {
	return LocalNewestCall.Do(ctx, c, VerifyFile{Name: u, File: file})
}

// ImageAsker finds out which image a name currently stands for. The name is the one in
// the file of a unit with AutoUpdate=; the file also says whether to ask the image's
// registry or this machine.
type ImageAsker func(ctx context.Context, u unit.Name, file []byte) (ImageAnswer, error)
