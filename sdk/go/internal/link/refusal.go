package link

import (
	"cmp"
	"encoding/json"
)

// DecodeRefusal reads an HTTP error in Tanda's format, in which "error" is an object, or in
// RabbitMQ's. The code is empty if the response did not come from a broker.
func DecodeRefusal(body []byte) (code, message string) {
	var outer struct {
		Error  json.RawMessage
		Reason string
	}
	var inner struct{ Code, Message, Hint string }
	if json.Unmarshal(body, &outer) != nil ||
		json.Unmarshal(outer.Error, &inner) != nil &&
			json.Unmarshal(outer.Error, &inner.Code) != nil {
		return "", "the response is not a broker's; check the URL"
	}
	message = cmp.Or(inner.Message, outer.Reason, inner.Code)
	if inner.Hint != "" {
		message += "; " + inner.Hint
	}
	return inner.Code, message
}
