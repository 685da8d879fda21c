package firemq

// These structs are the headers of frames. Ops with similar fields share one.

type hello struct {
	Version   uint8    `fire:"ver"`
	Vhost     string   `fire:"vhost"`
	Auth      auth     `fire:"auth"`
	Heartbeat uint32   `fire:"heartbeat"`
	Client    Table    `fire:"client"`
	Caps      []string `fire:"caps"`
}

type auth struct {
	Mechanism string `fire:"mech"`
	User      string `fire:"user"`
	Password  string `fire:"pass"`
}

type welcome struct {
	Version   uint8  `fire:"ver"`
	Heartbeat uint32 `fire:"heartbeat"`
	MaxFrame  uint64 `fire:"max_frame"`
}

// request is the header of every op that has a reply.
type request struct {
	ID          uint64 `fire:"rid"`
	Name        string `fire:"name"`
	Type        string `fire:"type"`
	Durable     bool   `fire:"durable"`
	Exclusive   bool   `fire:"exclusive"`
	AutoDelete  bool   `fire:"auto_delete"`
	Internal    bool   `fire:"internal"`
	Passive     bool   `fire:"passive"`
	IfUnused    bool   `fire:"if_unused"`
	IfEmpty     bool   `fire:"if_empty"`
	Exchange    string `fire:"exchange"`
	Queue       string `fire:"queue"`
	ToExchange  string `fire:"to_exchange"`
	Key         string `fire:"key"`
	Sub         uint64 `fire:"sub"`
	Credit      uint32 `fire:"credit"`
	NoAck       bool   `fire:"no_ack"`
	ConsumerTag string `fire:"tag"`
	Args        Table  `fire:"args"`
	Auth        auth   `fire:"auth"`
}

type publish struct {
	Seq        uint64     `fire:"seq"`
	Exchange   string     `fire:"exchange"`
	Key        string     `fire:"key"`
	Mandatory  bool       `fire:"mandatory"`
	Persistent bool       `fire:"persistent"`
	Properties Properties `fire:"props"`
	Headers    Table      `fire:"headers"`
}

type settlement struct {
	Tag      uint64 `fire:"tag"`
	Multiple bool   `fire:"multiple"`
	Requeue  bool   `fire:"requeue"`
}

// event is the header of every op that the broker sends after welcome, and of close.
type event struct {
	Sub         uint64     `fire:"sub"`
	Tag         uint64     `fire:"tag"`
	Exchange    string     `fire:"exchange"`
	Key         string     `fire:"key"`
	Redelivered bool       `fire:"redelivered"`
	Properties  Properties `fire:"props"`
	Headers     Table      `fire:"headers"`
	Upto        uint64     `fire:"upto"`
	Seq         uint64     `fire:"seq"`
	Nack        bool       `fire:"nack"`
	ID          uint64     `fire:"rid"`
	Name        string     `fire:"name"`
	Messages    uint64     `fire:"messages"`
	Consumers   uint64     `fire:"consumers"`
	Remaining   uint64     `fire:"remaining"`
	Empty       bool       `fire:"empty"`
	Code        Code       `fire:"code"`
	Message     string     `fire:"msg"`
	Fatal       bool       `fire:"fatal"`
	Pause       bool       `fire:"pause"`
}

func (e *event) err() error { return &Error{e.Code, e.Message} }
