package fleetv1

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// PageMost is how many things one answer has.
const PageMost = 1000

// after is the prefix of a page's token; the last key of the previous page follows it.
// So items that come and go meanwhile don't make other items appear twice, or not at
// all.
const after = "after "

// Page is the part of a list, sorted by key, that a call asks for, and the token of the
// next part; empty: there is none.
func Page[T any](query url.Values, all []T, key func(T) string) (page []T, next string, err error) {
	last, err := pageBefore(query)
	if err != nil {
		return nil, "", err
	}
	i, found := slices.BinarySearchFunc(all, last, func(one T, last string) int { return strings.Compare(key(one), last) })
	if found {
		i++
	}
	if all = all[i:]; len(all) <= PageMost {
		return all, "", nil
	}
	return all[:PageMost], base64.URLEncoding.EncodeToString([]byte(after + key(all[PageMost-1]))), nil
}

// pageBefore is the key that the page before ended with; empty: this is the first.
func pageBefore(query url.Values) (last string, err error) {
	switch tokens := query["nextPageToken"]; len(tokens) {
	case 0:
		return "", nil
	case 1:
		text, err := base64.URLEncoding.DecodeString(tokens[0])
		last, ok := strings.CutPrefix(string(text), after)
		if err != nil || !ok {
			return "", api.BadRequest("nextPageToken %q is not one of this API; begin again without one", tokens[0])
		}
		return last, nil
	default:
		return "", api.BadRequest("nextPageToken is given %d times; give only the token from the previous answer", len(tokens))
	}
}
