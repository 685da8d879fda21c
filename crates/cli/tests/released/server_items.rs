//! The public items of the released `tanda-server`. Do not adapt this file to API changes.
#![expect(unused_imports, reason = "the test is that these paths resolve")]

mod root {
    use tanda_server::{
        BootstrapError, DataDir, DataDirError, DirLock, Inspection, NodeKeyProblem, ReadOnlyDisk,
        ReadOnlyFile, RealDisk, RealFile, RepairError, RestoreFailure, Restored, RunError, Server,
        StartError, TlsFileError, TlsFileProblem, Verdict, check_backup, check_tls_files, restore,
        run,
    };
}

mod config {
    use tanda_server::config::{
        Authenticate, BackoffShape, ByteSize, CertificateName, ClientAuth, Config,
        ConfiguredPassword, ConfiguredSecret, ConfiguredUser, Kind, Loaded, LogLevel, Mistake,
        Mistakes, OPTIONS, OptionSpec, Source, Sources, load, markdown,
    };
}

mod rescue {
    use tanda_server::rescue::{
        BatchReport, Fault, FileReport, FileState, Salvaged, SegmentReport, Survey, record_kind,
    };
}
