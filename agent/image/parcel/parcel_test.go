package parcel

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/image"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// layerOf has files with their names as their content.
func layerOf(t testing.TB, names ...string) Layer {
	var data bytes.Buffer
	out := tar.NewWriter(&data)
	for i, name := range names {
		text := fmt.Sprint(name, i)
		must(t, out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))}))
		_, err := io.WriteString(out, text)
		must(t, err)
	}
	must(t, out.Close())
	return Layer{image.DigestOf(data.Bytes()), int64(data.Len()), func(w io.Writer) error { _, err := w.Write(data.Bytes()); return err }}
}

// describe makes an image as docker's archives have it.
func describe(architecture string, layers ...Layer) Description {
	var ids []string
	for _, l := range layers {
		ids = append(ids, `"`+l.DiffID.String()+`"`)
	}
	config := fmt.Appendf(nil, `{"architecture":%q,"os":"linux","rootfs":{"type":"layers","diff_ids":[%s]}}`, architecture, strings.Join(ids, ","))
	return Description{Digest: image.DigestOf(config), Documents: [][]byte{config}}
}

func packed(t testing.TB, d Description, layers ...Layer) []byte {
	var data bytes.Buffer
	must(t, Write(&data, d, layers))
	return data.Bytes()
}

func newStore(t testing.TB) *image.Store {
	store, err := image.Open(t.TempDir())
	must(t, err)
	return store
}

func refOf(d Description) image.Reference {
	return image.Reference{Registry: "docker.io", Repository: "library/app", Digest: d.Digest}
}

func TestAnImageIsPassedOn(t *testing.T) {
	base, top := layerOf(t, "base"), layerOf(t, "top")
	d, first, second := describe(image.Here().Architecture, base, top), newStore(t), newStore(t)
	must(t, Receiver{Store: first, Pushed: true}.Receive(t.Context(), refOf(d), bytes.NewReader(packed(t, d, base, top))))
	older := describe(image.Here().Architecture, base)
	must(t, Receiver{Store: second}.Receive(t.Context(), refOf(older), bytes.NewReader(packed(t, older, base))))

	img, err := first.Get(refOf(d))
	must(t, err)
	again, err := Describe(first, img, d.Digest)
	must(t, err)
	if lacks := Lacking(second, img.DiffIDs); !slices.Equal(lacks, []image.Digest{top.DiffID}) {
		t.Fatalf("it lacks %v, want only the top layer", lacks)
	}
	layer, err := Stored(t.Context(), first, top.DiffID)
	must(t, err)
	must(t, Receiver{Store: second}.Receive(t.Context(), refOf(d), bytes.NewReader(packed(t, again, layer))))
	if img, err = second.Get(refOf(d)); err != nil || len(img.Layers) != 2 {
		t.Errorf("got %v, %v", img, err)
	}
}

func TestABadParcelLeavesNoImage(t *testing.T) {
	here, good, other, twice := image.Here().Architecture, layerOf(t, "good"), layerOf(t, "evil"), layerOf(t, "file", "file")
	d, forged := describe(here, good), other
	forged.DiffID = good.DiffID
	whole := packed(t, d, good)
	for _, row := range []struct {
		name   string
		wanted Description
		parcel []byte
		want   string
	}{
		{"cut short", d, whole[:len(whole)-20], "unexpected EOF"},
		{"another layer under the right name", d, packed(t, d, forged), "its image says"},
		{"another image", d, packed(t, describe(here, other), other), "no document has the digest"},
		{"a layer too many", d, packed(t, d, other, good), "it has no layer"},
		{"a layer too few", d, packed(t, d), "was not sent"},
		{"other processors", describe("mips", good), packed(t, describe("mips", good), good), "made for linux/mips"},
		{"a layer that can't be put together again", describe(here, twice), packed(t, describe(here, twice), twice), "could not be passed on"},
	} {
		store := newStore(t)
		err := Receiver{Store: store, Pushed: true}.Receive(t.Context(), refOf(row.wanted), bytes.NewReader(row.parcel))
		if all, _ := store.List(); err == nil || !strings.Contains(err.Error(), row.want) || len(all) > 0 {
			t.Errorf("%s: got %v and %d images, want %q and none", row.name, err, len(all), row.want)
		}
	}
}

func TestARefusedImageTakesNoName(t *testing.T) {
	layer, store := layerOf(t, "file"), newStore(t)
	d := describe(image.Here().Architecture, layer)
	refuse := func(context.Context, *image.Image) error { return image.ErrRefused }
	err := Receiver{Store: store, Admit: refuse}.Receive(t.Context(), refOf(d), bytes.NewReader(packed(t, d, layer)))
	if !errors.Is(err, image.ErrRefused) || store.HasLayer(layer.DiffID) {
		t.Errorf("got %v; its layer is stored: %v", err, store.HasLayer(layer.DiffID))
	}
}

func FuzzRead(f *testing.F) {
	f.Add(describe("amd64", layerOf(f, "file")).Documents[0])
	f.Add([]byte(`{"schemaVersion":2,"manifests":[]}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		d := Description{Digest: image.DigestOf(document), Documents: [][]byte{document}}
		if c, err := d.Read(image.Here()); err == nil && c.Config != d.Digest {
			t.Fatalf("it has accepted the configuration %s, which it lacks", c.Config)
		}
	})
}
