package main

import (
	"errors"
	"time"
)

type jobArgs struct {
	Text  *string `json:"text"`
	Count int64   `json:"count"`
}

func argsOf(a object) (args jobArgs) {
	if text, ok := a["text"].(string); ok {
		args.Text = &text
	}
	args.Count = int64(a.int("count"))
	return args
}

func (a jobArgs) Validate() error {
	if a.Text == nil {
		return errors.New("text is required")
	}
	return nil
}

func (a jobArgs) object() object { return object{"text": a.Text, "count": a.Count} }

type colour string

// typedArgs has a field of each type that travels between the languages.
type typedArgs struct {
	Text     string            `json:"text"`
	Integer  int64             `json:"integer"`
	Real     float64           `json:"real"`
	Flag     bool              `json:"flag"`
	Optional *string           `json:"optional"`
	Items    []int64           `json:"items"`
	Table    map[string]string `json:"table"`
	Record   struct {
		Name string `json:"name"`
	} `json:"record"`
	Choice colour    `json:"choice"`
	Time   time.Time `json:"time"`
	ID     string    `json:"id"`
	Amount string    `json:"amount"`
}

func typedArgsOf(a object) typedArgs {
	args := typedArgs{
		Text: a.string("text"), Integer: int64(get[float64](a, "integer")), Real: get[float64](a, "real"),
		Flag: a.bool("flag"), Table: map[string]string{}, Choice: colour(a.string("choice")),
		Items: each(get[[]any](a, "items"), func(v any) int64 { return int64(v.(float64)) }),
		Time:  time.UnixMilli(int64(get[float64](a, "time"))), ID: a.string("id"), Amount: a.string("amount"),
	}
	if text, ok := a["optional"].(string); ok {
		args.Optional = &text
	}
	for key, value := range a.object("table") {
		args.Table[key] = value.(string)
	}
	args.Record.Name = a.object("record").string("name")
	return args
}

func (a typedArgs) object() object {
	return object{
		"text": a.Text, "integer": a.Integer, "real": a.Real, "flag": a.Flag, "optional": a.Optional,
		"items": a.Items, "table": a.Table, "record": object{"name": a.Record.Name}, "choice": a.Choice,
		"time": a.Time.UnixMilli(), "id": a.ID, "amount": a.Amount,
	}
}
