package manage

import "net/url"

// PeekOptions configures [Client.Peek].
type PeekOptions struct {
	// Headers selects the messages that have all of these headers. It has at most 8.
	Headers map[string]string
	// PayloadBytes is the most bytes to return of each payload. Nil selects 4 KiB.
	PayloadBytes *int

	_ struct{}
}

func (o PeekOptions) query() url.Values {
	query := ShowOptions{PayloadBytes: o.PayloadBytes}.query()
	query.Set("limit", "200")
	query.Set("encoding", "base64") // JSON's escapes could make a page of text six times as large.
	for name, value := range o.Headers {
		query.Add("header", name+":"+value)
	}
	return query
}

// PeekedMessage is a message in a queue, with its ID.
type PeekedMessage struct {
	ID string
	Message

	_ struct{}
}

type messagePage struct {
	Messages   []queuedJSON
	NextCursor *string `json:"next_cursor"`
}
