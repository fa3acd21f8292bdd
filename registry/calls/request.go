package calls

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// ReasonOf is why a call is made, if the caller said so.
func ReasonOf(header http.Header) string {
	why, err := url.QueryUnescape(header.Get(api.HeaderWhy))
	if err != nil {
		return ""
	}
	return ClipReason(why)
}

// ClipReason returns the part of a reason that is kept. It is valid UTF-8, as a record must be.
func ClipReason(why string) string {
	return strings.ToValidUTF8(why[:min(len(why), api.ReasonMax)], "")
}

// NoteLine is a line that api.ParseJournalEntry reads as a Note.
func NoteLine(note string) []byte {
	line, _ := json.Marshal(map[string]string{"note": note}) // a text always has a JSON form
	return append(line, '\n')
}

// ImagesSize is the number of bytes in a map of images.
func ImagesSize(images map[string]string) (size int) {
	for key, value := range images {
		size += len(key) + len(value)
	}
	return size
}
