package image

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

// TestSettingsFromOtherEditors: both files are read with a byte order mark. UTF-16 without one is refused.
func TestSettingsFromOtherEditors(t *testing.T) {
	wide := func(order binary.AppendByteOrder, text string) string {
		var out []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			out = order.AppendUint16(out, unit)
		}
		return string(out)
	}
	for file, text := range map[string]string{
		"registries.conf": "[Registry r.example]\r\nInsecure=unverified\r\n",
		"policy.conf":     "# who\n[Policy]\nRequireDigest=yes\n",
	} {
		read := func(text string) error {
			if file == "policy.conf" {
				p, err := ParsePolicy(file, []byte(text))
				if err == nil && !p.RequireDigest {
					t.Errorf("%s: %q: its settings are lost", file, text)
				}
				return err
			}
			r, err := ParseRegistries(file, []byte(text))
			if err == nil && r.Trust("r.example").Insecure != Unverified {
				t.Errorf("%s: %q: its settings are lost", file, text)
			}
			return err
		}
		for _, good := range []string{text, "\uFEFF" + text, "\uFEFF\n" + text, strings.NewReplacer("\r\n", "\r", "\n", "\r").Replace("# first\n" + text)} {
			if err := read(good); err != nil {
				t.Errorf("%q: %v", good, err)
			}
		}
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			if err := read(wide(order, "\uFEFF"+text)); err != nil {
				t.Errorf("%s in UTF-16, %v: %v", file, order, err)
			}
			if err := read(wide(order, text)); err == nil || !strings.Contains(err.Error(), "a NUL byte") {
				t.Errorf("%s in UTF-16 without a mark, %v: %v", file, order, err)
			}
		}
		if err := read("\uFEFFnonsense"); err == nil || !strings.HasPrefix(err.Error(), file+`:1: "nonsense"`) {
			t.Errorf("a wrong line behind a mark: %v", err)
		}
	}
}
