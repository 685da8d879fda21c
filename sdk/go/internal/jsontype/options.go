package jsontype

import (
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Options gives the arguments of jobs their JSON form. They are the options of version 1, which
// wrote the stored jobs, except where another language would refuse or misread its text.
var Options = json.JoinOptions(
	jsonv1.DefaultOptionsV1(),
	json.FormatNilSliceAsNull(false),
	json.FormatNilMapAsNull(false),
	jsontext.AllowInvalidUTF8(false),
	json.WithMarshalers(json.JoinMarshalers(
		json.MarshalToFunc(writeDuration), json.MarshalToFunc(writeTime))),
	json.WithUnmarshalers(json.JoinUnmarshalers(
		json.UnmarshalFromFunc(readDuration), json.UnmarshalFromFunc(refuseRounding))),
)

var (
	isoDuration = regexp.MustCompile(`^-?PT(\d+H)?(\d+M)?(\d+(\.\d{1,9})?S)?$`)
	errDuration = errors.New("a duration needs ISO 8601 text such as PT1M30S")
)

// writeDuration writes ISO 8601 without days, whose length depends on the calendar.
func writeDuration(enc *jsontext.Encoder, d *time.Duration) error {
	text := "PT"
	if *d < 0 {
		text = "-PT"
	}
	if d.Abs() >= time.Second {
		text += strings.ToUpper(strings.TrimPrefix(d.String(), "-"))
	} else { // String would use units below a second.
		text += strconv.FormatFloat(d.Abs().Seconds(), 'f', -1, 64) + "S"
	}
	return enc.WriteToken(jsontext.String(text))
}

// readDuration also takes an integer, as the nanoseconds of a stored job. Python writes the seconds
// of a timedelta as a float, such as 90.0, which is refused because it states no unit.
func readDuration(dec *jsontext.Decoder, d *time.Duration) error {
	if kind := dec.PeekKind(); kind != '"' && kind != '0' {
		return errors.ErrUnsupported
	}
	token, err := dec.ReadToken()
	if err != nil {
		return err
	}
	text := token.String()
	if !isoDuration.MatchString(text) {
		nanoseconds, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return errDuration
		}
		*d = time.Duration(nanoseconds)
	} else if *d, err = time.ParseDuration(strings.ToLower(strings.Replace(text, "PT", "", 1))); err != nil {
		return errDuration
	}
	return nil
}

// writeTime uses UTC for a historical offset with seconds, which RFC 3339 would cut off.
func writeTime(enc *jsontext.Encoder, t *time.Time) error {
	if _, offset := t.Zone(); offset%60 == 0 {
		return errors.ErrUnsupported
	}
	return json.MarshalEncode(enc, t.UTC())
}
