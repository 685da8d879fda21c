//! The paths that `tanda-server` offers, whichever crate defines the items.
#![expect(unused_imports, reason = "the test is that these paths resolve")]

use tanda_server::{
    BootstrapError, DataDir, DataDirError, DefinitionsCheck, DirLock, Embedded, EmbeddedError,
    ForceRefused, Inspection, NodeKeyProblem, OmittedKey, RETIRING, ReadOnlyDisk, ReadOnlyFile,
    RealDisk, RealFile, RepairError, RestoreFailure, Restored, RunError, Server, StartError,
    Survivor, TlsFileError, TlsFileProblem, Verdict, check_backup, check_definitions,
    check_tls_files,
    config::{
        Authenticate, BackoffShape, ByteSize, CertificateName, ClientAuth, Config, ConfigError,
        ConfigErrors, ConfiguredPassword, ConfiguredSecret, ConfiguredUser, DefaultUser, Kind,
        Loaded, LogFormat, LogLevel, OPTIONS, OptionSpec, Source, Sources, load, markdown,
        normalize_tag,
    },
    defer_huge_pages, doctor, force_recover, link_codec, parse_definitions, restore, run,
    salvage::{
        AbsentQueue, BatchReport, Fault, FileReport, FileState, Salvaged, SegmentReport, Survey,
        record_kind,
    },
};
