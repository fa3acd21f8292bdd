package dockerview

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
)

// Details is an image in docker's words.
type Details struct {
	ID           string `json:"Id"`
	RepoTags     []string
	RepoDigests  []string
	Parent       string
	Comment      string
	Created      string `json:",omitempty"`
	Author       string
	Config       json.RawMessage
	Architecture string
	Variant      string `json:",omitempty"`
	Os           string
	Size         int64
	RootFS       rootFS
	Metadata     struct{ LastTagTime time.Time }
}

type rootFS struct {
	Type   string
	Layers []image.Digest
}

// Inspect returns all that is known of an image.
func Inspect(store *image.Store, img *image.Image) (*Details, error) {
	data, err := store.Blob(img.ConfigID)
	if err != nil {
		return nil, err
	}
	var raw struct {
		Author  string          `json:"author"`
		Comment string          `json:"comment"`
		Config  json.RawMessage `json:"config"`
	}
	if err := json.Unmarshal(data, &raw); err != nil {
		return nil, fmt.Errorf("%w: configuration %s: %w", image.ErrDamaged, img.ConfigID, err)
	}
	if raw.Config == nil {
		raw.Config = json.RawMessage("{}")
	}
	one := &Details{
		ID: img.ConfigID.String(), RepoTags: []string{}, RepoDigests: []string{}, Comment: raw.Comment, Author: raw.Author, Config: raw.Config,
		Architecture: img.Platform.Architecture, Variant: img.Platform.Variant, Os: img.Platform.OS, Size: store.Bytes(img),
		RootFS: rootFS{Type: "layers", Layers: img.DiffIDs},
	}
	if !img.Created.IsZero() {
		one.Created = img.Created.Format(time.RFC3339Nano)
	}
	one.Metadata.LastTagTime = img.Pulled
	images, _ := store.List() // others that are broken don't matter here
	digests := map[string]bool{}
	for _, other := range images {
		if other.ConfigID != img.ConfigID {
			continue
		}
		ref := refOf(other)
		if ref.Digest == "" {
			one.RepoTags = append(one.RepoTags, ref.Familiar())
		}
		if d := ref.FamiliarName() + "@" + other.Digest.String(); fromRegistry(other) && !digests[d] {
			digests[d] = true
			one.RepoDigests = append(one.RepoDigests, d)
		}
	}
	return one, nil
}

// Step is a step of an image's build, in docker's words.
type Step struct{ ID, CreatedSince, CreatedAt, CreatedBy, Size, Comment string }

// oneLine makes an image's own text fit for a table.
func oneLine(text string) string {
	return image.Printable(strings.Join(strings.Fields(text), " "))
}

// History returns how an image says it was built, the last step first. name is for errors;
// whole says not to shorten ids and commands.
func History(store *image.Store, img *image.Image, name string, whole bool) ([]Step, error) {
	data, err := store.Blob(img.ConfigID)
	if err != nil {
		return nil, err
	}
	var raw struct {
		History []struct {
			Created   time.Time `json:"created"`
			CreatedBy string    `json:"created_by"`
			Comment   string    `json:"comment"`
			Empty     bool      `json:"empty_layer"`
		} `json:"history"`
	}
	if err := json.Unmarshal(data, &raw); err != nil {
		return nil, fmt.Errorf("image %s: %w: %w", name, image.ErrDamaged, err)
	}
	var rows []Step
	layer := 0
	for i, step := range raw.History {
		r := Step{ID: "<missing>", CreatedBy: oneLine(step.CreatedBy), Comment: oneLine(step.Comment), CreatedSince: age(step.Created, time.Now()), CreatedAt: step.Created.Format(time.RFC3339), Size: "0B"}
		if !step.Empty && layer < len(img.DiffIDs) {
			r.Size = image.FormatSize(store.LayerBytes(img.DiffIDs[layer]))
			layer++
		}
		if i == len(raw.History)-1 {
			if r.ID = img.ConfigID.Short(); whole {
				r.ID = img.ConfigID.String()
			}
		}
		if text := []rune(r.CreatedBy); !whole && len(text) > 45 {
			r.CreatedBy = string(text[:44]) + "…"
		}
		rows = append([]Step{r}, rows...)
	}
	return rows, nil
}
