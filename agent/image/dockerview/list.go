package dockerview

import (
	"cmp"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
)

// List returns a row for each image that accept lets through; whole says not to shorten ids.
// The error is about images that can't be read: the others are listed.
func List(store *image.Store, accept Filter, whole bool) (rows []Row, err error) {
	images, broken := store.List()
	for _, img := range named(images) {
		if accept(img) {
			rows = append(rows, rowOf(store, img, whole, time.Now()))
		}
	}
	return rows, broken
}

const none = "<none>" // docker's word for no tag and no digest

// Row is an image in a list, in docker's words: what --format sees.
type Row struct {
	Containers   string
	CreatedAt    string
	CreatedSince string
	Digest       string
	ID           string
	Repository   string
	SharedSize   string
	Size         string
	Tag          string
	UniqueSize   string
}

// named leaves out images that are kept by digest and have a tag of the same
// repository, too.
func named(images []*image.Image) []*image.Image {
	tagged := map[string]bool{}
	for _, img := range images {
		if ref := refOf(img); ref.Digest == "" {
			tagged[ref.FamiliarName()+string(img.Manifest)] = true
		}
	}
	var left []*image.Image
	for _, img := range images {
		if ref := refOf(img); ref.Digest == "" || !tagged[ref.FamiliarName()+string(img.Manifest)] {
			left = append(left, img)
		}
	}
	return left
}

// refOf reads the reference under which an image is kept, in its own normal form.
func refOf(img *image.Image) image.Reference {
	ref, err := image.ParseReference(img.Ref)
	if err != nil {
		panic(fmt.Sprintf("image kept as %q: %v", img.Ref, err))
	}
	return ref
}

// fromRegistry says whether the image's digest is one a registry knows; one out
// of docker's archives has only an id.
func fromRegistry(img *image.Image) bool { return img.Digest != img.ConfigID }

func rowOf(store *image.Store, img *image.Image, whole bool, now time.Time) Row {
	ref := refOf(img)
	r := Row{
		Containers: "N/A", SharedSize: "N/A", UniqueSize: "N/A",
		Repository: ref.FamiliarName(), Tag: ref.Tag, Digest: none, ID: img.ConfigID.Short(),
		CreatedSince: age(img.Created, now), CreatedAt: img.Created.Local().Format("2006-01-02 15:04:05 -0700 MST"),
		Size: image.FormatSize(store.Bytes(img)),
	}
	if ref.FamiliarName() == archive.Untagged {
		r.Repository = none
	}
	r.Tag = cmp.Or(r.Tag, none)
	if fromRegistry(img) {
		r.Digest = img.Digest.String()
	}
	if whole {
		r.ID = img.ConfigID.String()
	}
	return r
}

// age says how long ago something was.
func age(then, now time.Time) string {
	if then.Unix() <= 0 {
		return "N/A"
	}
	return image.FormatAge(now.Sub(then)) + " ago"
}
